# The rooms' files with a planted defect are compiled once more with the plants in them; being objects of
# the program itself, they stand before the libraries' own. Where a library is one object (unity), that brings
# the functions once more, and the first are taken: -fPIC keeps the compiler from binding calls to the second.
# Under sanitizers the simulator runs without plants.
sim_plants = get_option('b_sanitize') == 'none'
sim_planted = not sim_plants ? [] : files(
  '../../src/base/owners.cc', '../../src/directory/announcer.cc', '../../src/gossip/claims.cc',
  '../../src/node/gc/gc.cc', '../../src/node/gc/ledger.cc',
  '../../src/node/homes/handoff.cc', '../../src/node/homes/homes.cc', '../../src/node/homes/look_over.cc',
  '../../src/repo/absence.cc', '../../src/repo/reader.cc', '../../src/repo/readiness.cc', '../../src/repo/repo.cc',
  '../../src/repo/sync_messages.cc', '../../src/repo/writer.cc', '../../src/store/partial_ops.cc',
  '../../src/store/store_evict.cc', '../../src/store/store_open.cc', '../../src/store/store_place.cc',
  '../../src/transfer/download_blame.cc', '../../src/transfer/download_landing.cc',
  '../../src/transfer/download_readers.cc', '../../src/transfer/download_time.cc',
)
sim_test = executable(
  'sim_test',
  'calm_test.cc', 'campaign.cc', 'clients.cc', 'garbage_test.cc', 'gc_clients.cc', 'invariants.cc', 'losses_test.cc',
  'push_story_test.cc', 'rows_test.cc', 'service_client.cc', 'sim_net.cc', 'sim_node.cc', 'sim_test.cc',
  sim_planted,
  cpp_args: sim_plants ? ['-DFR_MUTANTS', '-g1'] : ['-g1'],
  link_args: sim_plants and get_option('unity') != 'off' ? ['-Wl,--allow-multiple-definition'] : [],
  include_directories: inc,
  dependencies: [node_service_dep, memory_fs_dep, doctest_dep],
)
test('sim', sim_test, suite: 'sim', timeout: 240)
