"""One host of a libtorrent swarm, for bench/rivals.py: no tracker, everybody is introduced to everybody.

    /usr/bin/python3 torrent.py FOLDER FILE.torrent ADDRESS PORT PEER...

Says "ready" when it listens, begins at the next line of its input, says "done" when it has every byte, and gives to
others until its input ends. Beside the defaults: eight unchoked slots, chosen anew each second; no encryption, no uTP;
long request queues, and short send buffers.
"""
import os
import sys
import time

import libtorrent as lt

FOLDER, META, ADDRESS, PORT, PEERS = sys.argv[1], sys.argv[2], sys.argv[3], int(sys.argv[4]), sys.argv[5:]

session = lt.session({
    "listen_interfaces": f"{ADDRESS}:{PORT}", "outgoing_interfaces": "", "alert_mask": 0,
    "enable_dht": False, "enable_lsd": False, "enable_upnp": False, "enable_natpmp": False,
    "enable_outgoing_utp": False, "enable_incoming_utp": False,
    "in_enc_policy": int(lt.enc_policy.disabled), "out_enc_policy": int(lt.enc_policy.disabled),
    "allow_multiple_connections_per_ip": True, "connection_speed": 500, "connections_limit": 500,
    "unchoke_slots_limit": 8, "num_optimistic_unchoke_slots": 0, "choking_algorithm": 0, "unchoke_interval": 1,
    "max_out_request_queue": 500, "max_allowed_in_request_queue": 2000, "request_queue_time": 1,
    "strict_end_game_mode": True, "no_atime_storage": True, "suggest_mode": 0,
    "send_buffer_watermark": 128 << 10, "send_buffer_low_watermark": 32 << 10, "send_not_sent_low_watermark": 16 << 10,
    "peer_turnover_interval": 3600, "min_reconnect_time": 1, "torrent_connect_boost": 255,
})
wanted = lt.add_torrent_params()
wanted.ti = lt.torrent_info(META)
wanted.save_path = FOLDER
wanted.flags &= ~(lt.torrent_flags.auto_managed | lt.torrent_flags.paused)
if os.path.exists(os.path.join(FOLDER, wanted.ti.name())):
    wanted.flags |= lt.torrent_flags.seed_mode
print("ready", flush=True)
sys.stdin.readline()
torrent = session.add_torrent(wanted)
for peer in PEERS:
    host, port = peer.rsplit(":", 1)
    torrent.connect_peer((host, int(port)))
while not torrent.status().is_seeding:
    time.sleep(0.01)
print("done", flush=True)
sys.stdin.read()
