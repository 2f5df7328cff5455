# Programs the benchmarks run; bench/rig.py builds them into build/bench. bench/memory must not stand in
# for <memory>: this folder is no place to include from.
executable('crowd', 'crowd.cc', dependencies: transport_dep, implicit_include_directories: false)
executable('floor', 'floor.cc', dependencies: libcrypto, implicit_include_directories: false)
executable('landing', 'landing.cc', dependencies: store_dep, implicit_include_directories: false)
executable('lookup', 'lookup.cc', dependencies: directory_dep, implicit_include_directories: false)
executable('members', 'members.cc', dependencies: [gossip_dep, directory_dep, store_dep],
           implicit_include_directories: false)
executable('rdma_wire', 'rdma_wire.cc', dependencies: transport_dep, implicit_include_directories: false)
executable('tls', 'tls.cc', dependencies: tls_dep, implicit_include_directories: false)
executable('rdma_bare', 'rdma_bare.cc', dependencies: [ibverbs, rdmacm], implicit_include_directories: false)
executable('sim', 'sim.cc', 'sim_world.cc', dependencies: gossip_dep, implicit_include_directories: false,
           include_directories: include_directories('..'))
executable('spread', 'spread.cc', '../tests/transfer/swarm_sim.cc', '../tests/transfer/swarm_sim_links.cc',
           '../tests/transfer/swarm_sim_results.cc', dependencies: transfer_dep,
           implicit_include_directories: false, include_directories: include_directories('..'))
