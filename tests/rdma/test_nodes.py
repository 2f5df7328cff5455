"""Real nodes over RDMA in a VM, on Soft-RoCE and on Soft-iWARP: every case of tests/rdma/guest_mesh.py."""
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from vm import BRIEF, DEVICES, OUT, Counts, count, guest  # noqa: E402

# All that runs in a brief check: a swarm on each device, and the loss of a peer, a link, a fabric and a device.
FEW = {"rxe0": ["test_chunks_go_by_rdma_between_all_who_pull", "test_a_peer_killed_in_mid_chunk",
                "test_the_link_goes_down"],
       "siw0": ["test_chunks_go_by_rdma_between_all_who_pull", "test_rdma_falls_silent_and_tcp_does_not",
                "test_the_device_is_removed"]}


def main():
    counts = Counts()
    for device, (address, network) in DEVICES.items():
        # The program leaves the slow /run/out: it is started often.
        code, output = guest(device, f"cp {OUT}/fastreg /run/ && FR_PATIENCE=6 FASTREG=/run/fastreg "
                             f"FR_RDMA_ADDR={address} FR_RDMA_DEV={device} FR_RDMA_NET={network} "
                             f"{sys.executable} {OUT}/tests/rdma/guest_mesh.py "
                             f"{" ".join(FEW[device]) if BRIEF else ""}", 900)
        count(counts, device, code, output)
    counts.end()


if __name__ == "__main__":
    main()
