"""tools/mesh-rig, on which the figures of a fan-out are measured: it runs every system, and leaves nothing behind."""
import ctypes
import glob
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import types

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../bench"))
import partials  # noqa: E402
import stalls  # noqa: E402
import swarm  # noqa: E402
from harness import PATIENCE, check, equal, run_cases, until  # noqa: E402

RIG = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../tools/mesh-rig")
NODES = 3
PR_SET_PDEATHSIG = 1
SO_BUF_LOCK = 72


def as_from_a_terminal():
    """SIGINT is heard; and it ends with this program, whatever went wrong."""
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGTERM)


def start(*words):
    return subprocess.Popen([RIG, "--nodes", str(NODES), *words], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                            stderr=subprocess.STDOUT, text=True, start_new_session=True, preexec_fn=as_from_a_terminal)


def namespaces(rig):
    return glob.glob(f"/run/netns/frb-{rig.pid}-*")


def folders(rig):
    return glob.glob(f"/dev/shm/fastreg-bench-{rig.pid}-*")


def processes(rig):
    return subprocess.run(["pgrep", "-a", "-s", str(rig.pid), "-r", "D,R,S,T"], capture_output=True, text=True,
                          check=False).stdout.splitlines()


def in_the_middle_of_a_fan_out(mbit=5, mib=6):
    rig = start("--rate", str(mbit), "--size", str(mib))

    def all_fetch():
        if rig.poll() is not None:
            check(False, f"it has ended: {rig.stdout.read()}")
        return all(glob.glob(f"/dev/shm/fastreg-bench-{rig.pid}-*/n{n}/partial/sha256-*") for n in range(1, NODES + 1))
    until(all_fetch, "all nodes fetch", 60)
    equal(len(namespaces(rig)), NODES + 2, "namespaces: one for each node, the source and the bridge")
    check(len(processes(rig)) >= NODES + 2, f"the rig, the source and the nodes run: {processes(rig)}")
    return rig


def test_every_system_brings_the_blob_over_the_same_links():
    rig = start("--rate", "40", "--size", "4", "--systems", "all")
    said = rig.communicate(timeout=120 * PATIENCE)[0]
    equal(rig.returncode, 0, said)
    sent = dict(re.findall(r"^([a-z -]*[a-z])(?: +[\d.]+){3} +([\d.]+) +\d+%", said, re.M))  # by the source, in blobs
    equal(set(sent), {"fastreg", "libtorrent", "whole blobs", "docker-registry", "pull-through"}, said)
    # Without sharing the source sends the blob to each.
    for name in ("docker-registry", "pull-through"):
        check(float(sent[name]) >= NODES, f"{name}: {said}")
    check(1 <= float(sent["fastreg"]) < NODES, said)
    equal(namespaces(rig) + folders(rig) + processes(rig), [], "left behind")


def test_with_more_copies_at_the_start_the_source_sends_a_part():
    """There was one copy whatever was asked for, and the source sent all of it."""
    rig = start("--rate", "8", "--size", "4", "--copies", "3", "--fault", "stop", "--at", "0.6")
    said = rig.communicate(timeout=120 * PATIENCE)[0]
    equal(rig.returncode, 0, said)
    check("stop 1;" in said, f"one of the copies has stopped: {said}")
    sent = float(re.search(r"^fastreg(?: +\S+){3} +(\S+)", said, re.M)[1])
    check(sent < 1, said)


def test_a_registry_may_stand_beside_a_slow_copy():
    rig = start("--rate", "20", "--size", "8", "--registry", "--copies", "2", "--copy-rate", "2")
    said = rig.communicate(timeout=120 * PATIENCE)[0]
    equal(rig.returncode, 0, said)
    sent = float(re.search(r"^fastreg(?: +\S+){3} +(\S+)", said, re.M)[1])
    check(0.5 < sent < 1.1, f"the registry sent most of it, once: {said}")


def test_blobs_of_a_few_chunks_three_at_a_time_do_not_all_come_from_their_source():
    """It sent them three times."""
    rig = start("--nodes", "6", "--rate", "20", "--size", "0.5", "--blobs", "12", "--at-once", "3")
    said = rig.communicate(timeout=120 * PATIENCE)[0]
    equal(rig.returncode, 0, said)
    check(float(re.search(r"^fastreg(?: +\S+){3} +(\S+)", said, re.M)[1]) < 2, said)


def test_blobs_of_two_size_classes_and_a_second_one_that_some_ask_for_meanwhile():
    rig = start("--rate", "200", "--size", "130,2", "--second", "8", "--second-nodes", "2", "--at", "0.1")
    said = rig.communicate(timeout=120 * PATIENCE)[0]
    equal(rig.returncode, 0, said)
    check(float(re.search(r"^fastreg +(\S+)", said, re.M)[1]) > 0.95, f"no node beats its bound: {said}")
    check(float(re.search(r"second blob +(\S+)", said)[1]) > 1, f"nor does the second blob: {said}")


def test_two_zones_with_one_link_between_them():
    rig = start("--nodes", "8", "--rate", "20", "--size", "8", "--zone-link", "40")
    said = rig.communicate(timeout=120 * PATIENCE)[0]
    equal(rig.returncode, 0, said)
    there = float(re.search(r"crossed ([\d.]+) times", said)[1])
    check(1 <= there < 2, f"about once, and not once for each of four nodes: {said}")


def test_a_node_with_a_slow_link_leaves_the_registry_to_a_quick_one():
    """All went at its pace, four times the bound."""
    rig = start("--rate", "80", "--size", "24", "--slow-nodes", "1", "--registry")
    said = rig.communicate(timeout=120 * PATIENCE)[0]
    equal(rig.returncode, 0, said)
    check("2 GET ended" in said and "slow nodes" in said, said)
    check(float(re.search(r"^fastreg(?: +\S+){3} +(\S+)", said, re.M)[1]) < 1.5, f"the slow one has stopped: {said}")


def test_the_profile_accounts_for_the_time_of_each_node():
    """From its own beginning, which for some is later."""
    rig = start("--rate", "20", "--size", "6", "--stagger", "0.5", "--profile")
    said = rig.communicate(timeout=120 * PATIENCE)[0]
    equal(rig.returncode, 0, said)
    bound = float(re.search(r"less than ([\d.]+) s", said)[1])
    p50, last = map(float, re.search(r"^fastreg +([\d.]+) +[\d.]+ +([\d.]+)", said, re.M).groups())
    more, *idle = map(float, re.findall(r"(-?[\d.]+) (?:more bytes|idle)", said))
    equal(len(idle), 3, said)
    check(0.9 < (1 + more) * bound / (6 * 8 * 1.048576 / 20) < 1.5, f"its bytes are about the blob's: {said}")
    check(p50 * 2 / 3 <= 1 + more + sum(idle) <= last + 0.01, f"the parts are the nodes' mean time: {said}")


def test_on_slow_links_all_send_by_windows_long_after_they_have_measured_them():
    """They filled their uplinks' queues: answers waited there, and chunks that found no room waited for 200 ms."""
    rig = in_the_middle_of_a_fan_out(mbit=60, mib=64)
    hosts = [f"frb-{rig.pid}-h{number}" for number in range(NODES + 1)]
    partial, = glob.glob(f"/dev/shm/fastreg-bench-{rig.pid}-*/n1/partial/sha256-*")
    until(lambda: os.stat(partial).st_blocks * 512 > 24 << 20, "a node has a third of the blob", 60)
    with socket.socket() as probe:
        try:
            expected = probe.getsockopt(socket.SOL_SOCKET, SO_BUF_LOCK) == 0
        except OSError:  # before Linux 5.15
            expected = False
    narrow = [",tb18500," in subprocess.check_output(["ss", "-N", host, "-tm"], text=True) for host in hosts]
    said = rig.communicate(timeout=120 * PATIENCE)[0]
    equal(rig.returncode, 0, said)
    equal(narrow, [expected] * len(hosts), "a narrow send buffer at the source, and at each node")


def test_a_stall_is_told_apart_from_the_part_of_it_in_which_another_node_was_ahead():
    seen = stalls.Stalls(0, {"a": 0, "b": 0})
    # Both have a chunk after 1 s; a has the next one after 4 s, and b after 6.
    for now, a, b in ((1, 1, 1), (2, 1, 1), (3, 1, 1), (4, 2, 1), (5, 2, 1), (6, 2, 2)):
        received = {"a": a * stalls.CHUNK, "b": b * stalls.CHUNK}
        given = {node: {"blob": size} for node, size in received.items()}
        seen.look(now, received, given, {"a"} if now >= 4 else set(), lambda node: False)
    equal(seen.first, 1, "until all had begun")
    equal(seen.longest, {"a": 3, "b": 5}, "stalls")
    equal(seen.behind, {"a": 0, "b": 2}, "while the other was ahead")


def test_a_stall_goes_on_through_the_moment_of_the_fault():
    """Every node's clock began anew there."""
    seen, given = stalls.Stalls(0, {"a": 0, "b": 0}), dict.fromkeys("ab", {"blob": 0})
    seen.look(1, dict.fromkeys("ab", stalls.CHUNK), given, set(), lambda node: False)
    seen.resume(4, {"a": stalls.CHUNK, "b": 2 * stalls.CHUNK})
    seen.look(5, dict.fromkeys("ab", 3 * stalls.CHUNK), given, set(), lambda node: False)
    equal(seen.longest, {"a": 4, "b": 1}, "stalls")


def test_a_node_is_behind_one_that_has_a_chunk_behind_a_gap():
    seen = stalls.Stalls(0, {"a": 0, "b": 0})
    for now, chunks in ((1, 1), (2, 1), (3, 1), (4, 2)):
        received = dict.fromkeys("ab", chunks * stalls.CHUNK)
        seen.look(now, received, dict.fromkeys("ab", {"blob": 0}), set(), lambda node: node == "b")
    equal(seen.behind, {"a": 0, "b": 3}, "while the other had more")


def test_only_whole_and_true_chunks_of_a_partial_file_count():
    step = stalls.CHUNK
    blob = types.SimpleNamespace(digest="sha256:ab", data=os.urandom(4 * step + 5))
    held = bytearray(blob.data)
    held[step + 9000:2 * step] = bytes(step - 9000)
    held[3 * step] ^= 1
    with tempfile.TemporaryDirectory() as node:
        equal(partials.chunks(node, blob, 0), None, "without a file")
        os.mkdir(f"{node}/partial")
        with open(f"{node}/partial/sha256-ab", "wb") as f:
            f.write(held)
        equal(partials.chunks(node, blob, step), {2 * step, 4 * step}, "behind the first")


def survived(fault, *words):
    """The rig compares every byte of those that live. It fails on a fault without effect, or an honest node blamed."""
    rig = start("--fault", fault, *words)
    said = rig.communicate(timeout=180 * PATIENCE)[0]
    equal(rig.returncode, 0, said)
    return said


def test_the_others_finish_when_a_quarter_is_killed_stopped_or_cut_off():
    for fault in ("kill", "stop", "cut"):
        said = survived(fault, "--nodes", "8", "--rate", "30", "--size", "8")
        check(f"{fault} 2;" in said, said)


def test_the_next_layers_come_when_two_owners_of_the_repository_are_among_the_lost():
    """Those that lived answered 503."""
    layers = ("--nodes", "8", "--rate", "30", "--size", "0.5", "--blobs", "8", "--at-once", "2", "--owners", "2")
    check("stop 2;" in survived("stop", *layers), "two owners were stopped")
    check("kill 2;" in survived("kill", *layers, "--registry", "--image"), "two of a mirrored repository were killed")


def test_nodes_whose_cable_comes_back_finish_without_their_clients_asking_again():
    said = survived("flap", "--nodes", "8", "--rate", "30", "--size", "8")
    check("flap 2;" in said and "they went on" in said, said)


def test_the_others_finish_when_one_node_is_slow_or_its_disk_is_full():
    for fault, words in (("slow", ("--rate", "40", "--size", "10")), ("full", ("--rate", "200", "--size", "48"))):
        said = survived(fault, *words)
        check(re.search(rf"{fault} \d;", said), said)
        check(fault != "slow" or re.search("named: (slow|silent)", said), said)


def test_slow_uplinks_are_shaped_and_in_the_bound():
    """Else they would be measured against the time of their downlinks, or beat a bound that does not hold."""
    rig = start("--rate", "20", "--uplink", "1", "--size", "2")
    said = rig.communicate(timeout=120)[0]
    equal(rig.returncode, 0, said)
    link, bound = map(float, re.search(r"links of ([\d.]+) Mbit/s.* less than ([\d.]+) s", said).groups())
    mbit = 2 * 8 * 1.048576
    check(abs(bound - NODES * mbit / (link + NODES * link / 20)) < 0.1, f"the third term of the bound: {said}")
    check(float(re.search(r"^fastreg +\S+ +\S+ +(\S+)", said, re.M)[1]) > 0.8, f"no node beats it by much: {said}")


def test_a_node_whose_words_wait_for_seconds_in_its_uplink_finishes_too():
    """Its dials kept the queue full, and it cut its client's body."""
    survived("slow", "--nodes", "12", "--rate", "10", "--size", "4", "--at", "0.5")


def test_a_mirror_with_such_an_uplink_gives_its_client_the_next_layers():
    """It answered 503, in six runs of six."""
    survived("slow", "--nodes", "12", "--rate", "10", "--size", "0.2", "--blobs", "24", "--at-once", "3", "--registry")


def test_a_node_whose_disk_gives_other_bytes_is_named_and_the_others_finish():
    survived("wrong", "--nodes", "8", "--rate", "30", "--size", "16", "--at", "0.6")


def test_another_node_goes_on_at_the_registry_when_the_fetcher_is_killed_stopped_or_cut_off():
    # The registry tells of a GET when it has ended. That of a node which is stopped or cut off is still open.
    for fault, ended in (("fetcher", 2), ("fetcher-stop", 1), ("fetcher-cut", 1)):
        said = survived(fault, "--nodes", "4", "--rate", "30", "--size", "12", "--registry", "--at", "0.5")
        check(int(re.search(r"(\d+) GET", said)[1]) >= ended, f"a successor has asked: {said}")
        # It waits 2 s for a silent fetcher, and meanwhile nobody has the next chunk.
        stall = int(re.search(r"longest stall (\d+) ms", said)[1])
        check(fault == "fetcher" or stall > 500, f"the rig sees a stall where there is one: {said}")


def test_a_fetcher_that_hangs_behind_a_slow_registry_is_not_waited_for_until_gossip_calls_it_dead():
    # All have what it has, so it owes nobody an answer. They stood for 5.4 to 7.7 s, and now do for 2.1.
    said = survived("fetcher-stop", "--nodes", "4", "--rate", "40", "--source-rate", "4", "--size", "1.5",
                    "--registry", "--at", "0.5")
    check(int(re.search(r"longest stall (\d+) ms", said)[1]) < 4000, said)


def test_another_node_goes_on_at_the_registry_when_the_disk_of_the_fetcher_fills_up():
    said = survived("fetcher-full", "--nodes", "4", "--rate", "30", "--size", "12", "--registry", "--at", "0.4")
    check(int(re.search(r"(\d+) GET", said)[1]) >= 2, f"a successor has asked: {said}")


def test_gaps_between_clients_do_not_count_as_idle_processors():
    clients = [types.SimpleNamespace(begin=begin, end=end) for begin, end in ((0, 2), (1, 3), (9, None), (None, None))]
    equal(swarm.share_in_use(clients, 10), 0.4, "the share in which a client reads")


def test_a_fault_that_comes_too_late_is_no_success():
    rig = start("--rate", "100", "--size", "1", "--fault", "kill", "--at", "1000")
    said = rig.communicate(timeout=60 * PATIENCE)[0]
    equal(rig.returncode, 1, said)
    check(said.endswith("over before the fault; try another --at, or a larger --size\n"), said)


def test_liars_among_many_blobs_are_named_and_all_others_finish():
    """The rig asks `fastreg peers` and the metrics."""
    said = survived("liars", "--nodes", "8", "--rate", "25", "--blobs", "12", "--size", "2")
    check(re.search("named: forge, mute, trickle(,|; not asked:) withhold", said), said)


def test_a_node_that_accepts_and_does_not_even_answer_the_handshake_is_named():
    said = survived("deaf", "--rate", "20", "--size", "2")
    check("named: deaf" in said, said)


def test_io_threads_hand_the_turns_of_a_slow_uplink_to_each_other():
    """A thread that is not woken leaves its takers waiting, also for the turn of one that was killed."""
    survived("kill", "--nodes", "8", "--rate", "10", "--size", "3", "--io-threads", "4")


def test_a_forger_is_the_only_one_that_has_a_blob_of_a_registry():
    """All went on behind the forged chunks, took the registry for the liar, and never got the blob."""
    said = survived("forge", "--nodes", "6", "--rate", "50", "--size", "8", "--registry")
    check("named: forge" in said, said)


def test_a_node_that_gives_no_chunk_has_the_lease_of_a_blob():
    said = survived("fetcher-mute", "--nodes", "6", "--rate", "50", "--size", "8", "--registry")
    check("named: mute" in said, said)


def test_a_fetcher_that_gives_no_chunk_leaves_the_registry_to_another():
    """It went on to the end beside that one, and the registry sent the blob twice."""
    said = survived("fetcher-mute", "--rate", "20", "--size", "20", "--registry")
    check(float(re.search(r"^fastreg(?: +\S+){3} +(\S+)", said, re.M)[1]) < 1.9, said)


def test_an_interrupted_run_leaves_nothing():
    for number in (signal.SIGINT, signal.SIGTERM):
        rig = in_the_middle_of_a_fan_out()
        rig.send_signal(number)
        said = rig.communicate(timeout=30 * PATIENCE)[0]
        equal(rig.returncode, 128 + number, said)
        equal(namespaces(rig) + folders(rig) + processes(rig), [], f"left behind after {number.name}")


def test_what_a_killed_run_left_goes_with_the_next_one():
    killed = in_the_middle_of_a_fan_out()
    killed.kill()
    killed.communicate()
    until(lambda: not processes(killed), "its nodes end with it", 30)
    check(namespaces(killed), "it had no time to remove its namespaces")
    rig = start("--rate", "100", "--size", "1")
    said = rig.communicate(timeout=60 * PATIENCE)[0]
    equal(rig.returncode, 0, said)
    equal(namespaces(killed) + folders(killed), [], "left behind")


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
