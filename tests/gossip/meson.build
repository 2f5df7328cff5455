test('gossip', executable(
  'gossip_test',
  'claims_test.cc', 'joining_test.cc', 'mesh_test.cc', 'parts_test.cc', 'probing_test.cc', 'spreading_test.cc',
  dependencies: [gossip_dep, simulation_dep],
  include_directories: include_directories('../..'),
), suite: 'unit', timeout: 240)
# Minutes of processor time: 1,000 nodes that all start at once.
test('gossip_figures', executable(
  'gossip_figures_test',
  'mesh_figures_test.cc',
  dependencies: [gossip_dep, simulation_dep],
  include_directories: include_directories('../..'),
), suite: 'sim', timeout: 900)
