"""The Docker of Debian 13, in a root file system of its own: it keeps images in containerd's store and builds with
BuildKit, which the one of Debian 12 does not."""
import fcntl
import os
import shutil
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from test_clients import ROOT, dockerd  # noqa: E402

sys.path.append(os.path.join(ROOT, "tests", "containers"))
from engine import BASE_DAYS, debootstrap  # noqa: E402

DEBIAN = os.environ.get("FASTREG_DEBIAN_13", "/var/cache/fastreg/trixie-docker")
PACKAGES = ("docker.io", "docker-cli", "docker-buildx", "containerd", "runc", "procps")

# In a mount namespace that ends with it; the last word is the folder that both sides see.
ENTER = """
set -e
for place in proc sys dev; do mount --rbind /$place "$0/$place"; done
mount -t tmpfs none "$0/run"
mount -t tmpfs none "$0/tmp"
mkdir -p "$0$1"
mount --bind "$1" "$0$1"
shift
exec chroot "$0" "$@"
"""


def debian():
    """Made in half a minute to two by the first test that wants it, and kept for later runs."""
    os.makedirs(os.path.dirname(DEBIAN), exist_ok=True)
    with open(f"{DEBIAN}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not os.path.isdir(DEBIAN) or time.time() - os.path.getmtime(DEBIAN) >= BASE_DAYS * 86400:
            make_debian()
    return DEBIAN


def make_debian():
    work = f"{DEBIAN}.{os.getpid()}"
    try:
        debootstrap("trixie", work, *PACKAGES)
        os.utime(work)
        shutil.rmtree(DEBIAN, ignore_errors=True)
        os.rename(work, DEBIAN)
    finally:
        shutil.rmtree(work, ignore_errors=True)


def newer_dockerd(mesh, **settings):
    """As dockerd() of test_clients."""
    enter = ["unshare", "--mount", "--propagation", "private", "sh", "-c", ENTER, debian(), mesh.root]
    return dockerd(mesh, enter, features={"containerd-snapshotter": True}, **settings)
