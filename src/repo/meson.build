repo_lib = static_library(
  'fr_repo',
  'absence.cc', 'reader.cc', 'readiness.cc', 'replica.cc', 'replica_severed.cc', 'repo.cc', 'sync.cc',
  'sync_doubt.cc', 'sync_messages.cc', 'values.cc', 'writer.cc',
  include_directories: inc,
  dependencies: wire_dep,
)
repo_dep = declare_dependency(link_with: repo_lib, dependencies: wire_dep)
