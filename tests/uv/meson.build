test('uv', executable(
  'uv_test',
  'bell_test.cc', 'listener_test.cc', 'loop_test.cc', 'narrow_test.cc', 'unsent_test.cc',
  dependencies: [uv_dep, doctest_dep],
), suite: 'unit')
