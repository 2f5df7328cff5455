"""Which chunks of a blob lie in the partial file of a node, seen from outside. Its client gets none behind a gap."""
import contextlib
import os

EDGE = 16  # bytes at each end of a chunk that are compared: it is written in order, and liar.py forges its first one
SPAN = 32  # chunks that are looked at


def chunk_size(size):
    """As base/grid.h has it."""
    return min(max(1 << (-(-size // 1024) - 1).bit_length(), 128 << 10), 4 << 20)


def chunks(data_dir, blob, offset):
    """The offsets of the true ones, from the chunk with that byte on. None when there is no such file."""
    step, size = chunk_size(len(blob.data)), len(blob.data)
    path = os.path.join(data_dir, "partial", blob.digest.replace(":", "-"))
    with contextlib.suppress(FileNotFoundError), open(path, "rb", buffering=0) as f:
        def is_true(at):
            return os.pread(f.fileno(), EDGE, at) == blob.data[at:at + EDGE]
        return {at for at in range(offset // step * step, size, step)[:SPAN]
                if is_true(at) and is_true(max(at, min(at + step, size) - EDGE))}
    return None
