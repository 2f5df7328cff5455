# Fakes that the tests of several rooms share; include as "tests/support/<name>.h".
tests_inc = include_directories('../..')
memory_fs_lib = static_library(
  'fr_memory_fs', 'memory_content.cc', 'memory_disk.cc', 'memory_file.cc', 'memory_fs.cc', 'memory_fs_control.cc',
  include_directories: tests_inc, dependencies: store_dep)
memory_fs_dep = declare_dependency(link_with: memory_fs_lib, include_directories: tests_inc,
                                   dependencies: store_dep)
