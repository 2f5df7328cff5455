"""Nodes in network namespaces of their own, joined by a bridge whose links can be cut, one way or both.

No namespace has a name: each lives as long as a process that holds it, and all of these end with the test, also when
that is killed. So nothing can be left behind. Needs root.
"""
import contextlib
import ctypes
import os
import signal
import subprocess

from harness import Failure, Mesh, Node, check, until

PR_SET_PDEATHSIG = 1
CLONE_NEWNET = 0x40000000
HUB = "10.98.0.254"
LIBC = ctypes.CDLL(None, use_errno=True)


def _end_with_the_test():
    LIBC.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


def run(*words):
    done = subprocess.run(words, text=True, capture_output=True, check=False)
    if done.returncode != 0:
        raise Failure(f"{' '.join(words)}: {done.stderr.strip()}")


class Namespace:
    """A network of its own with a loopback, held by a process that does nothing."""

    def __init__(self):
        self.holder = subprocess.Popen(["unshare", "--net", "sleep", "infinity"], stdin=subprocess.DEVNULL,
                                       preexec_fn=_end_with_the_test)
        home = os.readlink("/proc/self/ns/net")
        until(lambda: self.holder.poll() is not None or os.readlink(self.path()) != home, "a namespace", 5)
        check(self.holder.poll() is None, "a network namespace can be made: these tests need root")
        self.run("ip", "link", "set", "lo", "up")

    def path(self):
        return f"/proc/{self.holder.pid}/ns/net"

    def inside(self):
        """The beginning of a command that runs in it, and ends with the test."""
        return ["setpriv", "--pdeathsig", "KILL", "nsenter", f"--net={self.path()}", "--"]

    def run(self, *words):
        run("nsenter", f"--net={self.path()}", "--", *words)

    def close(self):
        self.holder.kill()
        self.holder.wait()


class CutMesh(Mesh):
    """`with CutMesh(4) as mesh:` node N has the address 10.98.0.N. The test sits on the bridge and reaches all."""

    def __init__(self, count, *flags):
        self.spaces = []
        self.home = os.open("/proc/self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
        self.hub = None
        try:
            self.hub = Namespace()
            self.hub.run("ip", "link", "add", "br0", "type", "bridge")
            self.hub.run("ip", "addr", "add", f"{HUB}/24", "dev", "br0")
            self.hub.run("ip", "link", "set", "br0", "up")
            with open(self.hub.path()) as f:
                self.enter(f.fileno())
            super().__init__(count, "--remote-writes", "allow", *flags)
        except BaseException:
            self.leave_networks()
            raise

    def enter(self, descriptor):
        """The calling thread, the main one, and all that it starts from now on."""
        if LIBC.setns(descriptor, CLONE_NEWNET) != 0:
            raise Failure(f"setns: {os.strerror(ctypes.get_errno())}")

    @contextlib.contextmanager
    def on_machine_of(self, node):
        """The test as a client on the node's own machine, which reaches it without a cable."""
        with open(self.spaces[node.number - 1].path()) as there, open(self.hub.path()) as back:
            self.enter(there.fileno())
            try:
                yield
            finally:
                self.enter(back.fileno())

    def make(self):
        number = len(self.nodes) + 1
        space = Namespace()
        self.spaces.append(space)
        run("ip", "link", "add", f"port{number}", "type", "veth",
            "peer", "name", "eth0", "netns", str(space.holder.pid))
        run("ip", "link", "set", f"port{number}", "master", "br0", "up")
        space.run("ip", "addr", "add", f"10.98.0.{number}/24", "dev", "eth0")
        space.run("ip", "link", "set", "eth0", "up")
        node = super().make()
        node.__class__ = CutNode
        node.host = f"10.98.0.{number}"
        node.ready = {"http": f"{node.host}:8080", "gossip": f"{node.host}:7946", "transfer": f"{node.host}:7947"}
        return node

    def close(self):
        super().close()
        self.leave_networks()

    def leave_networks(self):
        self.enter(self.home)
        for space in [*self.spaces, *([self.hub] if self.hub else [])]:
            space.close()
        os.close(self.home)

    # -- cuts ------------------------------------------------------------------------------------
    def deafen(self, node, to):
        """Nothing that `to` sends arrives at the node; the other direction is whole."""
        self.spaces[node.number - 1].run("iptables", "-I", "INPUT", "-s", to.host, "-j", "DROP")

    def split(self, left, right):
        for a in left:
            for b in right:
                self.deafen(a, b)
                self.deafen(b, a)

    def forget_data_links(self, node):
        """Its firewall drops what belongs to the connections for chunks that it has now, and lets new ones through."""
        with self.on_machine_of(node):
            listed = subprocess.check_output(["ss", "-Htn", "sport = :7947 or dport = :7947"], text=True).splitlines()
            if not listed:
                raise Failure(f"node {node.number} has no connection for chunks")
            for line in listed:
                (_, here), (other, there) = (end.rsplit(":", 1) for end in line.split()[3:5])
                run("iptables", "-I", "INPUT", "-p", "tcp", "-s", other, "--sport", there, "--dport", here,
                    "-j", "DROP")

    def heal(self):
        for space in self.spaces:
            space.run("iptables", "-F", "INPUT")

    def unplug(self, node):
        """Its cable: no carrier. The test does not reach it over the network either."""
        run("ip", "link", "set", f"port{node.number}", "down")

    def plug(self, node):
        run("ip", "link", "set", f"port{node.number}", "up")

    def move(self, node, host):
        """Its machine has another address from now on; at the old one nobody answers, not even with a refusal."""
        space = self.spaces[node.number - 1]
        space.run("ip", "addr", "flush", "dev", "eth0")
        space.run("ip", "addr", "add", f"{host}/24", "dev", "eth0")
        node.ready = {name: node.ready[name].replace(node.host, host) for name in ("http", "gossip", "transfer")}
        node.host = host


class CutNode(Node):
    def start(self, *flags, under=(), **options):
        return super().start(*flags, under=[*self.mesh.spaces[self.number - 1].inside(), *under], **options)
