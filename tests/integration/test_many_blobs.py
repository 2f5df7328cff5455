"""R10: a restart with 50,000 blobs. In a file of its own, which tools/check runs in memory: to delete them from a disk
takes minutes. bench/restart has them on one."""
import os
import signal
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import many_blobs  # noqa: E402
from harness import PATIENCE, Mesh, check, digest_of, equal, run_cases, until  # noqa: E402


def test_a_restart_with_thousands_of_blobs():
    """A node is ready within seconds however much it keeps (R10), and has lost count of nothing; a row without a
    file is not counted."""
    count = 50_000
    with Mesh(2, "--replicas", "1") as mesh:
        node = mesh[2]
        node.stop()
        many_blobs.fill(node.data_dir, count)
        for sig in (signal.SIGTERM, signal.SIGKILL, signal.SIGTERM):
            began = time.monotonic()
            mesh.restart(node)
            until(lambda: node.get("/readyz").status == 200, "/readyz", 5)
            took = time.monotonic() - began
            check(took < 5 * PATIENCE, f"ready after {took:.1f} s")
            store = node.status()["store"]
            equal(store["blobs"], count, f"blobs counted before {sig.name}")
            for number in range(0, count, 997):
                digest = digest_of(many_blobs.blob(number))
                equal(node.json("blob", digest)["complete"], True, f"blob {number}")
            node.stop(sig)
        gone = digest_of(many_blobs.blob(5)).split(":")[1]
        os.unlink(os.path.join(node.data_dir, "blobs", "sha256", gone[:2], gone))
        mesh.restart(node)
        equal(node.status()["store"]["blobs"], count - 1, "what has no file is not there")


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
