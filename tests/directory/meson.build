test('directory', executable(
  'directory_test',
  'crowd_test.cc', 'holders_test.cc',
  'lease_book_test.cc', 'leases_test.cc',
  'lookup_test.cc',
  'shares_test.cc',
  dependencies: [directory_dep, simulation_dep],
  include_directories: tests_inc,
), suite: 'unit')
