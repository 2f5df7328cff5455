test('transport', executable(
  'transport_test',
  'control_test.cc', 'crowd_test.cc', 'data_test.cc',
  'rdma_hostile_test.cc', 'rdma_links_test.cc', 'rdma_machine_test.cc', 'rdma_midstates_test.cc',
  'rdma_pools_test.cc', 'rdma_requests_test.cc', 'rdma_slots_test.cc', 'rdma_sources_test.cc',
  'router_test.cc', 'sealed_test.cc',
  'tcp_files_test.cc', 'tcp_flow_test.cc', 'tcp_hostile_test.cc', 'tcp_links_test.cc', 'tcp_turns_test.cc',
  'tcp_window_test.cc',
  dependencies: [transport_dep, doctest_dep],
  include_directories: tests_inc,
), suite: 'unit', timeout: 120)
