"""Seeds that are one DNS name with several addresses. The names are in a file that stands in for /etc/hosts, in a mount
namespace of each node, so that a name leads where the test says, and elsewhere later."""
import os
import socket
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from harness import FASTREG, Mesh, equal, free_ports, run_cases, until  # noqa: E402

NAME = "seeds.fastreg.test"


class Names:
    """What NAME leads to, as the nodes that run `under` it see."""

    def __init__(self, mesh, *addresses):
        self.path = os.path.join(mesh.root, f"hosts.{len(os.listdir(mesh.root))}")
        self.lead_to(*addresses)
        self.under = ["unshare", "--mount", "--propagation", "private", "sh", "-c",
                      f'mount --bind {self.path} /etc/hosts && exec "$@"', "sh"]

    def lead_to(self, *addresses):
        with open(self.path, "w") as f:  # written in place: the file is what is mounted
            f.write("".join(f"{address} {NAME}\n" for address in addresses))


def start(mesh, names, port, address, *flags):
    node = mesh.make()
    node.host = address
    node.ready = {"gossip": f"{address}:{port}"}
    node.start(*flags, "--cluster-key-file", mesh.key_file(), under=names.under)
    return node


def key_of(mesh):
    """A key that all meshes of a case have in common."""
    mesh.add().stop()
    mesh.nodes.clear()


def sees(node, count, seconds=30):
    until(lambda: node.status()["members"]["alive"] == count, f"node {node.number} sees {count} members", seconds)


def test_a_name_leads_to_oneself_to_nobody_and_to_the_mesh():
    """As the name of all members does in Kubernetes (a headless service) or a round-robin zone."""
    with Mesh(0) as mesh:
        key_of(mesh)
        [port] = free_ports(1)
        names = Names(mesh, *(f"127.0.0.{i}" for i in range(2, 8)))
        for i in range(3, 8):
            start(mesh, names, port, f"127.0.0.{i}", "--join", f"{NAME}:{port}")
        for node in mesh.nodes:
            sees(node, 5)
        digest = mesh[1].push_blob("a/b", b"through any of them")
        equal(mesh[5].get(f"/v2/a/b/blobs/{digest}").body, b"through any of them", "a pull")


def two_pairs(mesh):
    """Two meshes of two, for each of which NAME leads to its own. Returns the names and the addresses of both."""
    key_of(mesh)
    [port] = free_ports(1)
    halves = [[f"127.0.0.{half}{i}" for i in range(2)] for half in (1, 2)]
    names = [Names(mesh, *half) for half in halves]
    for half, known in zip(halves, names):
        for address in half:
            start(mesh, known, port, address, "--join", f"{NAME}:{port}")
    for node in mesh.nodes:
        sees(node, 2)
    return names, halves


def test_nodes_that_drew_only_each_other_at_their_start_ask_again_soon():
    """They were an island, with tags of its own, for 30 to 60 s."""
    with Mesh(0) as mesh:
        names, halves = two_pairs(mesh)
        time.sleep(2)  # the turn that each had planned while it was alone
        for known, other in zip(names, reversed(halves)):
            known.lead_to(*other)
        for node in mesh.nodes:
            sees(node, 4, 20)


def test_two_meshes_meet_by_a_name_that_leads_to_both():
    """They never met: neither has members of the other to dial. Each node asks a seed now and then for ever, and a name
    is resolved anew each time."""
    with Mesh(0) as mesh:
        names, halves = two_pairs(mesh)
        time.sleep(10)  # what a node asks after its start is over: what comes now comes for ever
        for half, known in zip(halves, names):
            known.lead_to(*half, *(a for other in halves if other is not half for a in other))
        # A turn comes every 30 to 60 s, and half of the addresses are across.
        for node in mesh.nodes:
            sees(node, 4, 240)


def test_a_node_stops_though_no_name_server_answers():
    """The process stayed for half a minute after its last word, and was killed by whoever waited for it."""
    with Mesh(0) as mesh, socket.socket(type=socket.SOCK_DGRAM) as silent:
        silent.bind(("127.0.0.99", 53))
        silent.settimeout(20)
        conf = os.path.join(mesh.root, "resolv.conf")
        with open(conf, "w") as f:
            f.write("nameserver 127.0.0.99\noptions timeout:10 attempts:3\n")
        node = mesh.make()
        node.start("--insecure-mesh", "--join", "seed.fastreg.test:7946",
                   under=["unshare", "--mount", "--propagation", "private", "sh", "-c",
                          f'mount --bind {conf} /etc/resolv.conf && exec "$@"', "sh"])
        silent.recv(512)  # the name is being asked for
        equal(node.stop(seconds=8), 0, "the exit code")


def test_an_address_without_a_default_route():
    """As on compute nodes: they told others 127.0.0.1, and every push and pull was 503."""
    with Mesh(0) as mesh:
        node = mesh.make()
        with open(node.log_path, "a") as log:
            mesh.processes.append(subprocess.Popen(
                ["unshare", "--net", "sh", "-ec",
                 "ip link set lo up; ip link add v0 type veth peer name v1; ip addr add 10.9.8.7/24 dev v0; "
                 'ip link set v0 up; ip link set v1 up; exec "$@"', "sh",
                 FASTREG, "serve", "--data-dir", node.data_dir], stdout=log, stderr=log))
        until(lambda: os.path.exists(os.path.join(node.data_dir, "ready.json")), f"it starts: {node.log_tail()}")
        own, = [peer for peer in node.peers() if peer["self"]]
        equal(own["gossip_addr"], "10.9.8.7:7946", f"what others are told: {own}")


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
