test('cli', executable(
  'cli_test',
  'act_test.cc', 'admin_client_test.cc', 'arguments_test.cc', 'bench_test.cc', 'commands_test.cc', 'doctor_test.cc',
  'fake_node.cc', 'help_test.cc', 'key_file_test.cc', 'look_test.cc', 'peer_watch_test.cc', 'serve_test.cc',
  'table_test.cc',
  dependencies: [cli_dep, doctest_dep],
), suite: 'unit')
