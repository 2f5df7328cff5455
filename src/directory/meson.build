directory_lib = static_library(
  'fr_directory',
  'announcer.cc', 'asker.cc', 'directory.cc', 'keeper.cc', 'lease_book.cc', 'leases.cc', 'ledger.cc', 'mesh.cc',
  'shares.cc',
  include_directories: inc,
  dependencies: wire_dep,
)
directory_dep = declare_dependency(link_with: directory_lib, dependencies: wire_dep)
