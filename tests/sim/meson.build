# Under sanitizers, and built for bench/soak, the simulator runs without planted defects.
sim_plants = get_option('b_sanitize') == 'none' and get_option('b_staticpic')
sim_mutants = []
if sim_plants
  subdir('mutants')
endif
sim_test = executable(
  'sim_test',
  'calm_test.cc', 'campaign.cc', 'clients.cc', 'ending.cc', 'faults.cc', 'garbage_test.cc', 'gc_clients.cc',
  'invariants.cc', 'limits_test.cc', 'losses_test.cc', 'push_story_test.cc', 'rows_test.cc', 'service_client.cc',
  'sim_net.cc', 'sim_node.cc', 'sim_test.cc', 'stage.cc', 'striker.cc',
  sim_mutants,
  cpp_args: sim_plants ? ['-DFR_MUTANTS', '-g1'] : ['-g1'],
  link_args: sim_plants and get_option('unity') != 'off' ? ['-Wl,--allow-multiple-definition'] : [],
  include_directories: inc,
  dependencies: [node_service_dep, memory_fs_dep, simulation_dep],
)
test('sim', sim_test, suite: 'sim', timeout: 240)
