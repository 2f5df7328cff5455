"""Two machines on one cable, with one RDMA device each: the second pulls from the first by RDMA, dies without a word,
does so again in its next life, and has the cable cut in the middle of a pull."""
import datetime
import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from vm import BRIEF, ROOT, VM, Counts, bring  # noqa: E402

MIB = 1 << 20
# Until the first new byte once the cable is back: TCP sends again what was lost at the latest as long after that as the
# cable was away, which is 4 s here, and an emulator takes its time. 2.3 s and 2.9 s were seen.
GOES_ON = 4 + 1
# The rest, up to 56 MiB, through an emulator on busy processors. 22 s and 27 s were seen.
BACK = 60
# From the first pull of a node that is back to the end of the first one by RDMA: its greeting may be refused, since the
# other end still has a connection of its earlier life; 5 s later comes the next one. 0.2 s and 0.4 s were seen.
NEXT_LIFE = 5 + 5

# The kernel gives an address that two devices have to the first of them, so one of them goes.
HEAD = """
set -e
rdma link del @OTHER@
serve() {
  $OUT/fastreg serve --data-dir /run/node --http-listen 127.0.0.1:8080 --gossip-listen $1:7946 \\
    --transfer-listen $1:7947 --advertise-addr $1 --rdma-enabled --rdma-listen-addr $1 \\
    --rdma-landing-slots 16 --rdma-source-slots 8 --rdma-ack-timeout 18 --store-min-free 0 --replicas 1 \\
    --cluster-key-file $OUT/key "${@:2}" & node=$!
  for i in $(seq 300); do curl -sf http://127.0.0.1:8080/readyz > /dev/null && break; sleep 0.2; done
}
status() { $OUT/fastreg status --data-dir /run/node --json > $OUT/status.new; mv $OUT/status.new $OUT/$1; }
"""

FIRST = HEAD + """
echo 'a key of both machines, long enough' > $OUT/key
serve 10.@NET@.0.1 > $OUT/log 2>&1
push() {
  head -c $1 /dev/urandom > /run/blob; digest=sha256:$(sha256sum /run/blob | cut -d' ' -f1)
  place=$(curl -si -X POST http://127.0.0.1:8080/v2/a/b/blobs/uploads/ | tr -d '\\r' | sed -n 's/^[Ll]ocation: //p')
  curl -sf -X PUT -H 'Content-Type: application/octet-stream' --data-binary @/run/blob \\
    "http://127.0.0.1:8080$place?digest=$digest"
  echo $digest >> $OUT/$2
}
for n in 1 2; do push @SIZE@ digest$n; done
for n in $(seq 4); do push 300000 small; done
status status
touch $OUT/pushed
for i in $(seq 3000); do [ -e $OUT/over ] && break; sleep 0.2; done
"""

SECOND = HEAD + """
size() { stat -c %s /run/got 2>/dev/null || echo 0; }
pull() {
  rm -f /run/got
  curl -sf --max-time 200 http://127.0.0.1:8080/v2/a/b/blobs/$(cat $OUT/digest$1) > /run/got & curl=$!
  while kill -0 $curl 2>/dev/null; do
    now=$(size)
    if [ $now -ge @MIDWAY@ ] && [ ! -e $OUT/midway$1 ]; then
      echo $now > $OUT/midway.new; mv $OUT/midway.new $OUT/midway$1
    fi
    if [ -e $OUT/back ] && [ ! -e $OUT/grew ]; then
      [ -n "$still" ] || still=$now
      [ $now -gt $still ] && touch $OUT/grew
    fi
    sleep 0.1
  done
  wait $curl
  echo sha256:$(sha256sum /run/got | cut -d' ' -f1) > $OUT/got$1
  status status$1
}
chunks_by_rdma() {
  curl -s --unix-socket /run/node/admin.sock http://node/metrics |
    sed -n 's/^fastreg_rdma_chunks_total{direction="in"} //p'
}
serve 10.@NET@.0.2 --join 10.@NET@.0.1:7946 > $OUT/log1 2>&1
pull 1

# The power fails: the peer hears nothing of it, and the device begins to count its connections anew.
for i in $(seq 300); do [ -e $OUT/cut ] && break; sleep 0.1; done
kill -9 $node; wait $node || true
rdma link del @DEVICE@
touch $OUT/dead
for i in $(seq 300); do [ -e $OUT/mended ] && break; sleep 0.1; done
rdma link add @DEVICE@ type @TYPE@ netdev eth0
serve 10.@NET@.0.2 --join 10.@NET@.0.1:7946 > $OUT/log 2>&1
while read -r digest; do
  curl -sf --max-time 60 http://127.0.0.1:8080/v2/a/b/blobs/$digest > /run/got
  [ sha256:$(sha256sum /run/got | cut -d' ' -f1) = $digest ]
  [ "$(chunks_by_rdma)" = 0 ] || break
  sleep 2
done < $OUT/small
status status_next_life

pull 2
"""


def start(out, link, script, words):
    for name, value in words.items():
        script = script.replace(f"@{name}@", str(value))
    command = [VM, "--out", out, "--mem", "1500M", "--timeout", "900", "--link", link, "--monitor", f"{out}.monitor"]
    with open(f"{out}/said", "w") as said:
        return subprocess.Popen([*command, "--", "bash", "-c", script], cwd=ROOT, stdout=said,
                                stderr=subprocess.STDOUT)


def wait_for(path, seconds, *processes):
    end = time.monotonic() + seconds
    while not os.path.exists(path):
        if time.monotonic() > end or any(p.poll() is not None for p in processes):
            raise AssertionError(f"{os.path.basename(path)} did not come")
        time.sleep(0.1)


def cable(out, state):
    """The carrier of one end: the other one sees silence."""
    with socket.socket(socket.AF_UNIX) as wire:
        wire.connect(f"{out}.monitor")
        time.sleep(0.2)
        wire.sendall(f"set_link n {state}\n".encode())
        time.sleep(0.5)


def read(*path):
    with open(os.path.join(*path)) as f:
        return f.read()


def touch(path):
    with open(path, "w"):
        pass


def by_rdma(status):
    return status["bytes"]["in"]["peer"]["rdma"]


def next_life(device, one, two, *machines):
    """Its power fails, without a word to the other one. Back again it pulls by RDMA as soon as that can be."""
    wait_for(f"{two}/status1", 300, *machines)
    cable(two, "off")
    touch(f"{two}/cut")
    wait_for(f"{two}/dead", 60, *machines)
    cable(two, "on")
    touch(f"{two}/mended")
    wait_for(f"{two}/status_next_life", 120, *machines)
    pulls = re.findall(r"^(\S+) .* blob\.pulled .* ms=(\d+) from=(\S+)", read(two, "log"), re.M)
    ended = [datetime.datetime.fromisoformat(pull[0].replace("Z", "+00:00")).timestamp() for pull in pulls]
    quick = [end for end, pull in zip(ended, pulls) if pull[2].endswith("rdma")]
    refused = re.findall(r"rdma\.link_failed.*", read(two, "log"))
    assert quick, f"a pull by RDMA again, in its next life: {pulls} {refused}"
    took = quick[0] - ended[0] + int(pulls[0][1]) / 1000
    print(f"{device}: by RDMA again {took:.1f} s after the first pull of its next life; failed before: {refused}")
    assert by_rdma(json.loads(read(two, "status_next_life"))) > 0, "by RDMA indeed"
    assert took < NEXT_LIFE, f"by RDMA again soon: {took:.1f} s"


def cut_in_the_middle(device, one, two, *machines):
    wait_for(f"{two}/midway2", 60, *machines)
    cable(one, "off")
    time.sleep(3)
    assert not os.path.exists(f"{two}/got2"), "the cable was cut after the pull: nothing is shown by it"
    touch(f"{two}/back")  # the guest looks for new bytes from now on
    time.sleep(0.5)
    back = time.monotonic()
    cable(one, "on")
    wait_for(f"{two}/grew", 100, *machines)
    first_byte = time.monotonic() - back
    wait_for(f"{two}/status2", 300, machines[0])
    took = time.monotonic() - back
    print(f"{device}: cut after {read(two, 'midway2').strip()} bytes; going on {first_byte:.1f} s and whole "
          f"{took:.1f} s after the cable was back")
    failed = [line for line in read(two, "log").splitlines() if "rdma.link_failed" in line and "was_up=true" in line]
    assert len(failed) == 1, f"one line says that RDMA failed: {failed}"
    asked = [line for line in read(one, "log").splitlines() if "rdma.asker_failed" in line]
    if device == "rxe0":  # iWARP's connection outlives the cut at this end
        assert len(asked) == 1, f"and one at the source: {asked}"
    assert first_byte < GOES_ON, f"the pull goes on once the cable is back: {first_byte:.1f} s"
    assert took < BACK, f"and ends: {took:.1f} s"


def run(device, net, other):
    """`net`: 77 is Soft-RoCE's, 78 Soft-iWARP's."""
    port = 20000 + os.getpid() % 20000 + net
    words = {"DEVICE": device, "TYPE": device[:3], "OTHER": other, "NET": net, "SIZE": 64 * MIB, "MIDWAY": 8 * MIB}
    with tempfile.TemporaryDirectory() as root:
        one, two = f"{root}/one", f"{root}/two"
        for out in (one, two):
            os.mkdir(out)
            bring(out)
        machines = [start(one, f"listen:{port}", FIRST, words)]
        try:
            wait_for(f"{one}/pushed", 300, *machines)
            for name in ("digest1", "digest2", "small", "key"):
                with open(f"{two}/{name}", "w") as f:
                    f.write(read(one, name))
            machines.append(start(two, f"connect:{port}", SECOND, words))
            next_life(device, one, two, *machines)
            cut_in_the_middle(device, one, two, *machines)
            for n in ("1", "2"):
                assert read(two, f"got{n}") == read(two, f"digest{n}"), f"pull {n}: the bytes"
            said = [json.loads(read(where)) for where in (f"{one}/status", *(f"{two}/status{n}" for n in "12"))]
            for status in said:
                used = [d["name"] for d in status["rdma"]["devices"]]
                assert used == [device], f"no other device could carry them: {used}"
            moved = [by_rdma(said[1]), by_rdma(said[2]) - by_rdma(json.loads(read(two, "status_next_life")))]
            print(f"{device}: bytes by RDMA {moved[0]}, and {moved[1]} of the pull that was cut")
            assert moved[0] > 48 * MIB, f"by RDMA over the cable: {moved}"
            assert moved[1] > 0, f"the pull that was cut had begun by RDMA: {moved}"
        except AssertionError:
            for where in (f"{one}/said", f"{one}/log", f"{two}/said", f"{two}/log1", f"{two}/log"):
                if os.path.exists(where):
                    print(f"--- {where[len(root) + 1:]}\n{read(where)[-3000:]}")
            raise
        finally:
            touch(f"{one}/over")
            for vm in machines:
                try:
                    vm.wait(60)
                except subprocess.TimeoutExpired:
                    vm.kill()
                    vm.wait()


def main():
    """Names of devices on the command line choose some."""
    counts = Counts()
    chosen = sys.argv[1:] or (["rxe0"] if BRIEF else ["rxe0", "siw0"])
    for device, net, other in (("rxe0", 77, "siw0"), ("siw0", 78, "rxe0")):
        if device not in chosen:
            continue
        try:
            run(device, net, other)
            counts.passed += 1
        except AssertionError as error:
            print(f"{device}: {error}")
            counts.failed.append(f"{device} two machines")
    counts.end()


if __name__ == "__main__":
    main()
