base_lib = static_library(
  'fr_base',
  'base64.cc', 'block_pool.cc', 'bytes.cc', 'chain.cc', 'chunk_map.cc', 'clock.cc', 'digest.cc', 'endpoint.cc', 'glob.cc',
  'hash.cc', 'hlc.cc', 'ids.cc', 'log.cc', 'member.cc', 'metrics.cc', 'multi_buffer.cc', 'owner_table.cc', 'owners.cc',
  'pacer.cc', 'pattern.cc', 'random.cc', 'result.cc', 'worker.cc',
  include_directories: inc,
  dependencies: [threads, libcrypto, xxhash],
)
base_dep = declare_dependency(
  link_with: base_lib,
  include_directories: inc,
  dependencies: [threads, libcrypto, xxhash],
)
