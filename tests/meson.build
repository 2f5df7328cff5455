# One test program a room; each mirrors its folder under src/. A fuzzing build has nothing but fuzzers.
if get_option('fuzz')
  subdir('support')
  subdir('fuzz')
  subdir_done()
endif

doctest_main = static_library('fr_doctest_main', 'main.cc', dependencies: doctest, cpp_args: '-Og')
# An assertion without a `try` of its own compiles in three quarters of the time; what it throws fails the whole story.
simulation_dep = declare_dependency(link_with: doctest_main, dependencies: doctest,
                                    compile_args: '-DDOCTEST_CONFIG_SUPER_FAST_ASSERTS')
# A story runs once: to optimize it, and what it takes from headers, is longer than its run. Tests that simulate crowds or
# days spend their time in code of their own, and take simulation_dep. In build/dev all have the flags of the release.
story_args = get_option('unity') == 'off' ? [] : ['-Og']
doctest_dep = declare_dependency(dependencies: simulation_dep, compile_args: story_args)

check_sources = find_program('../tools/check-sources')
test('sources', check_sources, suite: 'unit')
test('sources finds violations', check_sources, args: '--self-test', suite: 'unit')
check_docs = find_program('../tools/check-docs')
test('docs', check_docs, suite: 'unit')
test('docs finds mistakes', check_docs, args: '--self-test', suite: 'unit')
check_why = find_program('../tools/check-why')
test('why table', check_why, suite: 'unit')
test('why table finds faults', check_why, args: '--self-test', suite: 'unit')

subdir('support')
subdir('base')
subdir('wire')
subdir('config')
subdir('access')
subdir('gossip')
subdir('directory')
subdir('repo')
subdir('transfer')
subdir('http')
subdir('registry')
subdir('store')
subdir('tls')
subdir('uv')
subdir('upstream')
subdir('transport')
subdir('rdma')
subdir('node')
subdir('cli')
subdir('sim')
subdir('fuzz')
