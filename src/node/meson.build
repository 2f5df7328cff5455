# The mind of a node knows no socket: the simulator links this library alone.
node_core_lib = static_library(
  'fr_node_core',
  'core/blobs.cc', 'core/core.cc', 'core/inbound.cc', 'core/members.cc', 'core/meters.cc', 'core/peer_records.cc',
  'core/relink.cc', 'core/rows.cc', 'core/trail.cc',
  'downloads/beside.cc', 'downloads/downloads.cc', 'downloads/files.cc', 'downloads/first_hand.cc',
  'downloads/first_hand_fetcher.cc', 'downloads/first_hand_lease.cc', 'downloads/first_hand_pull.cc',
  'downloads/first_hand_turns.cc', 'downloads/intake.cc', 'downloads/outside_fetch.cc',
  'downloads/passage.cc', 'downloads/passing.cc', 'downloads/readers.cc', 'downloads/shared_rates.cc',
  'downloads/slow_fetcher.cc', 'downloads/slow_members.cc', 'downloads/trials.cc',
  'gc/gc.cc', 'gc/ledger.cc', 'gc/touches.cc',
  'homes/handoff.cc', 'homes/homes.cc', 'homes/look_over.cc',
  'mirror/stretches.cc', 'mirror/wide_fetch.cc',
  'service/several_ranges.cc',
  include_directories: inc,
  dependencies: [gossip_dep, directory_dep, repo_dep, transfer_dep, store_dep, wire_dep],
)
node_core_dep = declare_dependency(
  link_with: node_core_lib,
  dependencies: [gossip_dep, directory_dep, repo_dep, transfer_dep, store_dep, wire_dep],
)
# What the registry's questions lead to, without the sockets they come from: for the node and the simulator.
node_service_lib = static_library(
  'fr_node_service',
  'mirror/listings.cc', 'mirror/mirror.cc', 'mirror/private_marks.cc', 'mirror/ranges_first.cc',
  'mirror/shared_questions.cc',
  'preheat/image_pull.cc', 'preheat/preheat.cc', 'preheat/pull_orders.cc',
  'service/blobs.cc', 'service/deadlines.cc', 'service/given_manifests.cc', 'service/link_release.cc',
  'service/lists.cc', 'service/readahead.cc', 'service/readahead_window.cc',
  'service/manifest_push.cc', 'service/manifests.cc', 'service/mirror.cc', 'service/reply.cc', 'service/service.cc',
  'service/tag_turns.cc', 'service/uploads.cc',
  include_directories: inc,
  dependencies: [node_core_dep, registry_dep],
)
node_service_dep = declare_dependency(
  link_with: node_service_lib,
  dependencies: [node_core_dep, registry_dep],
)
# The socket driver of HTTP: needs no core, so that its tests build without one.
node_http_lib = static_library(
  'fr_node_http',
  'http/answer.cc', 'http/connection.cc', 'http/connection_body.cc', 'http/exchange.cc', 'http/server.cc',
  'http/stream.cc', 'http/worker.cc',
  include_directories: inc,
  dependencies: [base_dep, http_dep, registry_dep, store_dep, tls_dep, uv_dep],
)
node_http_dep = declare_dependency(
  link_with: node_http_lib,
  dependencies: [base_dep, http_dep, registry_dep, store_dep, tls_dep, uv_dep],
)
node_lib = static_library(
  'fr_node',
  'mesh.cc', 'node.cc', 'node_settings.cc', 'node_stop.cc',
  'admin/admin.cc', 'admin/blobs.cc', 'admin/gc.cc', 'admin/image_walk.cc', 'admin/pin.cc', 'admin/pins.cc',
  'admin/pull.cc', 'admin/rdma_meters.cc', 'admin/status.cc', 'admin/why.cc',
  'bench/admin.cc', 'bench/bench.cc', 'bench/blob.cc', 'bench/server.cc',
  'doctor/clients.cc', 'doctor/doctor.cc', 'doctor/rdma.cc',
  'front/door_files.cc', 'front/doorkeeper.cc', 'front/http_front.cc', 'front/member_proof.cc', 'front/seen_clients.cc',
  'front/upload_body.cc', 'front/upload_proxy.cc',
  'host/data_dir.cc', 'host/file_budget.cc', 'host/key_file.cc', 'host/system.cc',
  'mirror/mirrored_sites.cc', 'mirror/upstream_origin.cc',
  'why/away.cc', 'why/collect.cc', 'why/coming.cc', 'why/copies.cc', 'why/here.cc', 'why/node.cc', 'why/reference.cc',
  'why/why.cc',
  include_directories: inc,
  dependencies: [node_core_dep, node_service_dep, node_http_dep, registry_dep, access_dep, config_dep, uv_dep,
                 transport_dep, upstream_dep, json],
)
node_dep = declare_dependency(
  link_with: node_lib,
  dependencies: [node_core_dep, node_service_dep, node_http_dep, registry_dep, config_dep, uv_dep, transport_dep,
                 upstream_dep],
)
