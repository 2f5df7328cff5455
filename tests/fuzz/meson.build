# One libFuzzer target a parser: [name, what it needs]. Its source is <name>_fuzz.cc and its seeds are in
# corpus/<name>/. With -Dfuzz=true (clang) they are fuzzers; otherwise they replay their corpus.
# The parsers of rooms that own sockets, without the rooms.
records_dep = declare_dependency(sources: files('../../src/node/core/peer_records.cc'), dependencies: repo_dep)
challenge_dep = declare_dependency(sources: files('../../src/upstream/challenge.cc'),
                                   dependencies: [base_dep, http_dep, json])
fuzz_targets = [
  ['authorization', access_dep],
  ['cache_db', memory_fs_dep],
  ['challenge', challenge_dep],
  ['chunk_map', base_dep],
  ['config', config_dep],
  ['digest_endpoint', base_dep],
  ['directory_message', directory_dep],
  ['frame', wire_dep],
  ['gossip_core', gossip_dep],
  ['gossip_message', wire_dep],
  ['handshake', wire_dep],
  ['htpasswd', access_dep],
  ['http_request', http_dep],
  ['http_response', http_dep],
  ['manifest', registry_dep],
  ['messages', wire_dep],
  ['meta_db', memory_fs_dep],
  ['pack', wire_dep],
  ['rdma_message', wire_dep],
  ['range', [http_dep, registry_dep]],
  ['repo_message', repo_dep],
  ['route', registry_dep],
  ['row_value', records_dep],
  ['tls_handshake', [tls_dep, wire_dep]],
  ['token', [access_dep, libcrypto]],
  ['transfer_core', transfer_dep],
  ['transfer_message', wire_dep],
  ['upload_id', registry_dep],
]

foreach target : fuzz_targets
  source = target[0] + '_fuzz.cc'
  if get_option('fuzz')
    executable(target[0] + '_fuzz', source, dependencies: target[1],
               link_args: '-fsanitize=fuzzer')
  else
    test(target[0], executable(
      target[0] + '_replay', source, 'replay.cc',
      dependencies: target[1],
      build_by_default: false,
    ), args: meson.current_source_dir() / 'corpus' / target[0], suite: 'fuzz')
  endif
endforeach
