test('repo', executable(
  'repo_test',
  'absence_test.cc', 'apart_test.cc', 'clocks_test.cc', 'days_test.cc', 'doubt_test.cc', 'owners_test.cc',
  'quorum_test.cc', 'lone_owner_test.cc', 'replaced_test.cc', 'returning_test.cc',
  'crowd_test.cc', 'range_test.cc', 'replaces_test.cc', 'shared_reads_test.cc', 'tag_test.cc',
  dependencies: [repo_dep, simulation_dep],
  include_directories: tests_inc,
), suite: 'unit')
