test('store', executable(
  'store_test',
  'backup_test.cc', 'collect_test.cc', 'disk_test.cc', 'doubt_test.cc', 'evict_test.cc', 'migration_test.cc',
  'landing_test.cc', 'open_test.cc', 'partial_test.cc', 'pass_test.cc', 'push_test.cc', 'race_test.cc', 'scrub_test.cc',
  'midstates_test.cc', 'trouble_test.cc',
  dependencies: [store_dep, memory_fs_dep, doctest_dep],
), suite: 'unit')
power_campaign = executable(
  'power_campaign', 'power_campaign.cc',
  dependencies: [store_dep, memory_fs_dep, doctest],
)
test('power_cuts', power_campaign, args: ['1', '300'], suite: 'power', timeout: 120)
