"""The programs behind the figures at scale, run small: what they say adds up, and can be bad."""
import json
import os
import subprocess
import sys
import tempfile
from xml.etree import ElementTree

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../..")
sys.path[:0] = [f"{ROOT}/bench", f"{ROOT}/tests/integration"]
import rig  # noqa: E402
import swarm  # noqa: E402
from harness import check, equal, run_cases  # noqa: E402

SIZE, SPEED = 64 * rig.MIB, 25_000_000
SVG = "{http://www.w3.org/2000/svg}"


def result_of(name, *words):
    with tempfile.TemporaryDirectory() as results:
        rig.run(f"{ROOT}/bench/{name}", *words, env={**os.environ, "BENCH_RESULTS": results})
        [file] = os.listdir(results)
        with open(f"{results}/{file}") as f:
            return json.load(f)


def test_a_simulated_fan_out_goes_by_its_seed_and_beats_no_link():
    first, again, other = (swarm.simulated(40, SIZE, SPEED, seed)["took_s"] for seed in (1, 1, 2))
    equal(again, first, "the same seed")
    check(other != first, "another seed")
    equal(len(first), 40, "nodes that finished")
    check(SIZE / SPEED <= min(first) and max(first) <= 1.25 * SIZE / SPEED, f"near a link's time: {first}")


def test_half_a_link_between_two_zones_doubles_the_time():
    found = swarm.simulated(80, SIZE, SPEED, 1, ["thin"])
    check(found["crossed"] >= 1 and max(found["took_s"]) >= 2 * SIZE / SPEED, f"{found['crossed']}, {found['took_s']}")


def test_a_cancelled_chunk_does_not_hold_up_the_next_one_in_its_socket():
    """The sender was never told that it had gone, refused that node from then on, and was called silent."""
    equal(swarm.simulated(16, 16 * rig.MIB, 1_250_000, 3, ["fetcher"])["honest_called_silent"], 0, "honest nodes")


def test_simulated_fan_outs_of_any_size_come_to_their_end():
    for nodes, size, conditions in ((32, 1000, []), (3, 10_000_000_000, []), (11, 8 * rig.MIB, ["fetcher", "liars"])):
        equal(swarm.simulated(nodes, size, SPEED, 1, conditions)["unfinished"], 0, f"{nodes} nodes, {size} bytes")
    check(swarm.simulated(8, SIZE, SPEED, 1, ["zones"])["crossed"] >= 1, "eight nodes are in two zones, too")
    runs = result_of("spread_faults", "--parts", "large", "--nodes", "10")["runs"]
    equal(runs["nodes that did not finish"], [0, 0], "of ten")
    equal(rig.simulate("sim", "--nodes", 20, "assemble", "crash", "rack")["crash.victims"], 2, "of twenty")


def test_the_picture_has_every_node_and_ends_with_the_whole_blob_everywhere():
    with tempfile.NamedTemporaryFile(suffix=".svg") as file:
        result_of("spread", "--nodes", "20", "--plot", file.name)
        picture = ElementTree.parse(file.name).getroot()
    had, done = ([float(point.split(",")[1]) for point in line.get("points").split()]
                 for line in picture.iter(f"{SVG}polyline"))
    equal(len(set(done)), 1 + 20, "steps of the completion curve")
    check(had == sorted(had, reverse=True) and abs(had[-1] - done[-1]) < 6, f"the bytes rise to the top: {had}")
    check(len({box.get("fill") for box in picture.iter(f"{SVG}path")}) > 2, "the chunks spread in shades")


def test_simulated_members_see_a_crash_and_a_join():
    found = rig.simulate("sim", "--nodes", 200, "--seed", 1, "assemble", "crash", "join")
    check(0 < found["crash.seen_by_99_p99_s"] <= 25 and 0 < found["join.seen_by_999_worst_s"] <= 5, str(found))


def test_a_real_node_lets_a_crowd_in_and_gives_its_memory_back():
    runs = result_of("crowd", "--members", "1000", "--rounds", "1")["runs"]
    found = {name.split(": ")[1]: value for name, [value] in runs.items()}
    equal(found["got no link"], 0, "members")
    check(found["and is more, 2 s after they have hung up, by"] < found["its memory grew by"] / 3, str(found))


def test_a_run_on_busy_processors_says_that_it_is_void():
    def said():
        return rig.run(f"{ROOT}/tools/mesh-rig", "--nodes", "2", "--rate", "10", "--size", "3")
    check("void" not in said(), "two slow nodes leave the processors idle")
    burners = [subprocess.Popen(["nice", "sh", "-c", "while :; do :; done"], preexec_fn=rig.die_with_parent)
               for _ in range(os.cpu_count())]
    try:
        check("void: the processors were the limit" in said(), "beside a loop on each")
    finally:
        for burner in burners:
            burner.kill()
            burner.wait()


if __name__ == "__main__":
    run_cases(sys.modules[__name__])
