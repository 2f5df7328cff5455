# tests of src/node
test('file_budget', executable(
  'file_budget_test',
  'host/file_budget_test.cc',
  dependencies: [node_dep, doctest_dep],
), suite: 'unit')
test('bench', executable(
  'bench_test',
  'bench/bench_test.cc',
  dependencies: [node_dep, memory_fs_dep, doctest_dep],
), suite: 'unit', timeout: 120)
test('doctor', executable(
  'doctor_test',
  'doctor/doctor_test.cc',
  dependencies: [node_dep, doctest_dep],
), suite: 'unit')
test('http_server', executable(
  'http_server_test',
  'http/bodies_test.cc', 'http/files_test.cc', 'http/limits_test.cc', 'http/requests_test.cc',
  dependencies: [node_http_dep, doctest_dep],
), suite: 'unit', timeout: 180)
# The parts behind HTTP: cores, the service, links.
test('node', executable(
  'node_test',
  'mesh_test.cc', 'node_test.cc',
  'admin/pins_test.cc',
  'core/inbound_test.cc', 'core/meters_test.cc', 'core/peer_records_test.cc', 'core/rows_test.cc',
  'downloads/downloads_test.cc', 'downloads/first_hand_lease_test.cc', 'downloads/first_hand_yield_test.cc',
  'downloads/first_hand_test.cc', 'downloads/first_hand_beside_test.cc', 'downloads/outside_waits_test.cc',
  'downloads/first_hand_queue_test.cc', 'downloads/passing_test.cc', 'downloads/readers_test.cc',
  'downloads/intake_test.cc', 'downloads/revoke_test.cc', 'downloads/slow_fetcher_test.cc',
  'downloads/slow_members_test.cc', 'downloads/trials_test.cc', 'downloads/uptake_test.cc',
  'downloads/first_owner_test.cc',
  'front/member_proof_test.cc', 'front/upload_proxy_test.cc',
  'gc/gc_test.cc',
  'homes/handoff_test.cc', 'homes/homes_test.cc',
  'mirror/mirror_test.cc', 'mirror/shared_questions_test.cc', 'mirror/wide_fetch_test.cc',
  'preheat/preheat_test.cc',
  'service/deadlines_test.cc', 'service/given_manifests_test.cc', 'service/mirrored_names_test.cc',
  'service/owners_away_test.cc',
  'service/readahead_window_test.cc', 'service/unheard_test.cc', 'service/uploads_test.cc',
  'why/causes_test.cc', 'why/why_test.cc',
  dependencies: [node_dep, memory_fs_dep, doctest_dep],
), suite: 'unit', timeout: 180)
