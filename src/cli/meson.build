cli_lib = static_library(
  'fr_cli',
  'act.cc', 'admin_client.cc', 'arguments.cc', 'bench.cc', 'blob_view.cc', 'doctor.cc', 'format.cc', 'help.cc',
  'json_view.cc', 'look.cc', 'peer_watch.cc', 'pull.cc', 'run.cc', 'serve.cc', 'sources.cc', 'table.cc', 'terminal.cc', 'why.cc',
  include_directories: inc,
  dependencies: [base_dep, config_dep, http_dep, node_dep, json, cli11],
)
cli_dep = declare_dependency(
  link_with: cli_lib,
  dependencies: [base_dep, config_dep, http_dep, node_dep, json],
)
