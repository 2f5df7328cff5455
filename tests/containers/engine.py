"""A dockerd of the test's own: its directories, its socket, its mounts, its processes and, if wanted, its network.

All of it is in namespaces that end with the process, so a test that is killed leaves no container behind. As a program
it makes the base image, if there is none yet.
"""
import contextlib
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tarfile
import time

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.insert(0, os.path.join(ROOT, "tests", "integration"))
from harness import FASTREG, PATIENCE, Failure, Skip, check, equal, until  # noqa: E402

# Made by debootstrap, in half a minute to two; the real one comes from a registry that tests do not ask.
BASE = os.environ.get("FASTREG_BASE_IMAGE", "/var/cache/fastreg/bookworm-slim.tar")
BASE_DAYS = 14
AUTHORITIES = "/usr/local/share/ca-certificates"  # those that this machine trusts beside Debian's
DEVICES = "/dev/infiniband"
IPC_LOCK = 1 << 14
HAD_DEVICES = os.path.isdir(DEVICES) and bool(os.listdir(DEVICES))  # a folder alone is none


def step(words):
    """Said before whatever may take long or hang: the last one is where a test was that its runner ended."""
    print(f"step: {words}", flush=True)


def run(*command, env=None, timeout=60, code=0, stderr=subprocess.PIPE, **more):
    """What it printed; `code` None takes every exit code. One that takes longer than `timeout` seconds (FR_PATIENCE
    times that) is killed, and has failed."""
    words = " ".join(command)[:300]
    try:
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=stderr, text=True, timeout=timeout * PATIENCE,
                              check=False, env={**os.environ, **(env or {})}, **more)
    except subprocess.TimeoutExpired as late:
        said = b" ".join(part[-1500:] for part in (late.stdout, late.stderr) if part).decode(errors="replace")
        raise Failure(f"{words}: no end within {late.timeout} s; so far: {said}") from None
    check(code is None or done.returncode == code,
          f"{words}: exit {done.returncode}: {done.stdout[-1500:]} {(done.stderr or '')[-1500:]}")
    return done.stdout


def debootstrap(suite, folder, *packages):
    """A root file system of Debian from where this machine's apt gets its packages."""
    sources = run("apt-get", "indextargets", "--format", "$(REPO_URI) $(RELEASE) $(COMPONENT)", "Created-By: Packages")
    mirrors = [line.split()[0] for line in sources.splitlines() if line.split()[1:] == ["bookworm", "main"]]
    step(f"debootstrap makes a root file system of {suite}, up to 15 minutes")
    include = [f"--include={','.join(packages)}"] if packages else []  # an empty one is refused
    run("debootstrap", "--variant=minbase", *include, suite, folder, *mirrors[:1], timeout=900)


def base_tar():
    """Debian 12 as a tar."""
    if os.path.exists(BASE) and time.time() - os.path.getmtime(BASE) < BASE_DAYS * 86400:
        return BASE
    os.makedirs(os.path.dirname(BASE), exist_ok=True)
    work = f"{BASE}.{os.getpid()}"
    try:
        debootstrap("bookworm", work)
        # The builds ask the same mirror in the same way.
        settings = [line for line in run("apt-config", "dump", "Acquire").splitlines()
                    if line.startswith(("Acquire::http", "Acquire::Check", "Acquire::Retries"))]
        with open(f"{work}/etc/apt/apt.conf.d/90host", "w") as f:
            f.write("\n".join(settings) + "\n")
        if os.path.isdir(AUTHORITIES):
            shutil.copytree(AUTHORITIES, work + AUTHORITIES, dirs_exist_ok=True)
        run("tar", "-C", work, "--exclude=./var/cache/apt/*", "--exclude=./var/lib/apt/lists/*", "--exclude=./dev/*",
            "-cf", f"{work}.tar", ".", timeout=240)
        os.rename(f"{work}.tar", BASE)
    finally:
        shutil.rmtree(work, ignore_errors=True)
        if os.path.exists(f"{work}.tar"):
            os.unlink(f"{work}.tar")
    return BASE


class Engine:
    """Where this machine has no RDMA devices the engine sees files of devices that nothing is behind, so that command
    lines which name them can be run as they are written.

    `network`: "own" has a loopback and Docker's bridges and reaches nobody; "host" is for builds, which call apt;
    "machine" has Docker's bridges on a machine that is the test's own. `settings`: more of dockerd's."""

    def __init__(self, root, network, **settings):
        self.root = root
        self.socket = f"{root}/docker.sock"
        self.env = {"DOCKER_HOST": f"unix://{self.socket}", "DOCKER_BUILDKIT": "0", "COMPOSE_PROJECT_NAME": "frtest"}
        config = {"data-root": f"{root}/data", "exec-root": f"{root}/exec", "pidfile": f"{root}/docker.pid",
                  "hosts": [f"unix://{self.socket}"], "insecure-registries": ["127.0.0.0/8"],
                  "cgroup-parent": f"/{os.path.basename(root)}", **settings}
        if network == "host":
            config.update({"bridge": "none", "iptables": False, "ip-forward": False})
        with open(f"{root}/daemon.json", "w") as f:
            json.dump(config, f)
        rights = subprocess.run(["unshare", "--mount", "--pid", "--fork", "--mount-proc", "sh", "-c",
                                 "mount -t tmpfs none /mnt"], capture_output=True, text=True, check=False)
        if rights.returncode != 0:
            raise Skip(f"no engine can start here: {rights.stderr[-400:]!r}")
        step("the engine starts")
        inside = "set -e; ip link set lo up; mkdir -p /run/containerd; mount -t tmpfs none /run/containerd; "
        if not HAD_DEVICES:
            inside += (f"mkdir -p {DEVICES}; mount -t tmpfs -o mode=755 none {DEVICES}; "
                       f"mknod -m 666 {DEVICES}/uverbs0 c 231 192; mknod -m 666 {DEVICES}/rdma_cm c 10 58; ")
        inside += 'exec dockerd "$@"'
        with open(f"{root}/dockerd.log", "a") as log:
            self.process = subprocess.Popen(
                ["unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
                 *(["--net"] if network == "own" else []),
                 "sh", "-c", inside, "dockerd", "--config-file", f"{root}/daemon.json"],
                stdout=log, stderr=log, stdin=subprocess.DEVNULL)
        end = time.monotonic() + 60 * PATIENCE
        while not self.answers():
            if self.process.poll() is not None or time.monotonic() > end:
                self.close()
                with open(f"{root}/dockerd.log") as f:
                    raise Failure(f"the engine does not start: {f.read()[-1000:]}")
            time.sleep(0.1)

    def answers(self):
        """Whether dockerd is there; one that takes the question and never answers it is not."""
        with contextlib.suppress(subprocess.TimeoutExpired):
            return subprocess.run(["docker", "version"], env={**os.environ, **self.env}, capture_output=True,
                                  check=False, timeout=10 * PATIENCE).returncode == 0
        return False

    def pid(self):
        """Of dockerd, as this machine counts."""
        with open(f"/proc/{self.process.pid}/task/{self.process.pid}/children") as f:
            return f.read().split()[0]

    def docker(self, *words, **more):
        return run("docker", *words, env=self.env, **more)

    def compose(self, *words, **more):
        return run("docker-compose", *words, env=self.env, timeout=240, **more)

    def inside(self, *words, **more):
        """Runs a program of this machine on the engine's network."""
        return run("nsenter", "--net", "--target", self.pid(), *words, **more)

    def import_micromamba(self, dockerfile):
        """This machine's, as the image that a Dockerfile copies it from: tests ask no registry."""
        program = shutil.which("micromamba")
        check(program, "to build the images from source, micromamba must be in the PATH")
        with open(f"{ROOT}/{dockerfile}") as f:
            image, path = re.search(r"^COPY --from=(\S+/micromamba:\S+) /(\S+)", f.read(), re.M).groups()
        with tarfile.open(f"{self.root}/micromamba.tar", "w", dereference=True) as tar:
            tar.add(program, path)
        self.docker("import", f"{self.root}/micromamba.tar", image)

    def build(self, dockerfile, tag):
        """As it is written, from source, with FR_FULL; else around the program that tools/build made."""
        step(f"{dockerfile} is built")
        if os.environ.get("FR_FULL"):
            self.import_micromamba(dockerfile)
            self.docker("build", "--network", "host", "--tag", tag, "--file", f"{ROOT}/{dockerfile}", ROOT,
                        timeout=2400)
            return
        with open(f"{ROOT}/{dockerfile}") as f:
            text, count = re.subn(r"^FROM \S+ AS build\n(.*\n)*?(?=FROM )", "", f.read(), flags=re.M)
        context = os.path.join(self.root, "context")
        os.makedirs(context, exist_ok=True)
        shutil.copy(f"{ROOT}/LICENSE", context)
        run("strip", "--strip-debug", "-o", f"{context}/fastreg", FASTREG)
        with open(f"{context}/Dockerfile", "w") as f:
            f.write(text.replace("COPY --from=build /fastreg ", "COPY fastreg "))
        check(count == 1 and "COPY --from=build /fastreg " in text, f"{dockerfile} has no stage `build` any more")
        self.docker("build", "--network", "host", "--tag", tag, context, timeout=240)

    def close(self):
        step("the engine closes")
        if self.process.poll() is None:
            try:
                containers = self.docker("ps", "-aq", code=None).split()
                if containers:
                    self.docker("rm", "--force", "--volumes", *containers, code=None)
                os.kill(int(self.pid()), signal.SIGTERM)
                self.process.wait(20 * PATIENCE)
            except (Failure, subprocess.TimeoutExpired, OSError, IndexError) as late:
                step(f"the engine is killed, for it does not close: {late}")
                self.process.kill()  # and with it all that is in its namespaces
        self.process.wait(20 * PATIENCE)
        group = os.path.basename(self.root)
        for top in ["/sys/fs/cgroup", *(f"/sys/fs/cgroup/{name}" for name in os.listdir("/sys/fs/cgroup"))]:
            for folder, _, _ in os.walk(f"{top}/{group}", topdown=False):
                with contextlib.suppress(OSError):  # the last of its processes may not be gone yet
                    os.rmdir(folder)


def run_line():
    """The `docker run` of Dockerfile.rdma's head."""
    with open(f"{ROOT}/Dockerfile.rdma") as f:
        text = f.read().replace("\\\n#", "")
    words = shlex.split(re.search(r"^#\s+docker run (.*)$", text, re.M)[1])
    equal(words, shlex.split("--cap-add=IPC_LOCK --device=/dev/infiniband -v /dev/infiniband:/dev/infiniband "
                             "-p 8080:8080 -p 9999:9999 fastreg-rdma --rdma-enabled --rdma-listen-port=9999"),
          "the documented line")
    return words


class Container:
    """`with Container(engine, "run", ...) as node:` a running container of a `docker run` command line."""

    def __init__(self, engine, *words):
        self.engine = engine
        step(f"docker run {' '.join(words)}")
        self.id = engine.docker("run", "--detach", *words).strip()

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        if kind is not None:
            print(self.logs()[-3000:])
        self.engine.docker("rm", "--force", self.id)

    def logs(self):
        return self.engine.docker("logs", self.id, stderr=subprocess.STDOUT)

    def run(self, *words, **more):
        return self.engine.docker("exec", self.id, *words, **more)

    def ready(self):
        until(lambda: "node.ready" in self.logs(), "the node in the container is ready", 30)
        return self

    def status(self):
        return json.loads(self.run("fastreg", "status", "--json"))

    def address(self):
        """On Docker's bridge."""
        return json.loads(self.engine.docker("inspect", self.id))[0]["NetworkSettings"]["IPAddress"]

    def permitted(self):
        return int(re.search(r"CapPrm:\s+(\w+)", self.run("cat", "/proc/1/status"))[1], 16)


if __name__ == "__main__":
    print(base_tar())
