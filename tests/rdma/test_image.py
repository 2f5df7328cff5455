"""The image of Dockerfile.rdma in a VM, by the documented `docker run` with real RDMA devices behind its flags: every
case of tests/rdma/guest_image.py. It is built here, around the program that tools/build made."""
import os
import secrets
import shlex
import shutil
import sys
import tempfile

sys.path[:0] = [os.path.dirname(os.path.abspath(__file__)),
                os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "containers")]
from vm import FASTREG, OUT, ROOT, Counts, count, guest  # noqa: E402
os.environ["FASTREG"] = FASTREG  # the engine's, too
from engine import Engine, base_tar, run, run_line, step  # noqa: E402
from harness import Skip  # noqa: E402

SECONDS = 600


def build(root):
    """Dockerfile.rdma by a dockerd of its own; the name of the storage driver."""
    engine = Engine(root, "host")
    try:
        engine.docker("import", base_tar(), "debian:bookworm-slim", timeout=240)
        engine.build("Dockerfile.rdma", "fastreg-rdma")
        return engine.docker("info", "--format", "{{.Driver}}").strip()
    finally:
        engine.close()


def main():
    counts = Counts()
    line = shlex.quote(shlex.join(run_line()))  # as it is documented, and promised: one check of its own
    counts.passed += 1
    # Letters and digits only: see Mesh of the harness.
    root = os.path.join(tempfile.gettempdir(), f"fastreg-test-{secrets.token_hex(6)}")
    os.mkdir(root, 0o711)
    try:
        driver = build(root)

        def bring(out):
            # Loading a saved image takes an emulator minutes: the guest's engine, which is the same, takes this over.
            step("its images are packed")
            run("tar", "--xattrs", "--xattrs-include=*", "--numeric-owner", "-C", f"{root}/data",
                "-cf", f"{out}/images.tar", "image", driver, timeout=240)
            for path in ("tests/containers/engine.py", "tests/rdma/guest_image.py"):
                os.makedirs(os.path.dirname(f"{out}/{path}"), exist_ok=True)
                shutil.copy(f"{ROOT}/{path}", f"{out}/{path}")

        # The program leaves the slow /run/out, too: it is started often.
        code, output = guest("image", f"echo step: the machine is up; cp {OUT}/fastreg /run/ && FR_PATIENCE=6 "
                             f"FASTREG=/run/fastreg DRIVER={driver} RUN_LINE={line} FR_SECONDS={SECONDS - 60} "
                             f"{sys.executable} -u {OUT}/tests/rdma/guest_image.py",
                             SECONDS, "4G", bring, processors=1)  # containers: see --cpus in tools/rdma-vm
        count(counts, "image", code, output)
    except Skip as reason:
        print(f"SKIPPED image: {reason}")
    finally:
        shutil.rmtree(root, ignore_errors=True)
    counts.end()


if __name__ == "__main__":
    main()
