transport_lib = static_library(
  'fr_transport',
  'control.cc', 'control_link.cc', 'data.cc', 'data_fake.cc', 'dial.cc', 'greeting.cc', 'identity.cc',
  'reception.cc', 'refusal_log.cc', 'router.cc',
  'rdma/driver.cc', 'rdma/engine.cc', 'rdma/ibverbs.cc', 'rdma/ibverbs_conns.cc', 'rdma/ibverbs_events.cc',
  'rdma/ibverbs_work.cc', 'rdma/link.cc', 'rdma/machine.cc', 'rdma/pools.cc', 'rdma/requester.cc', 'rdma/responder.cc',
  'rdma/self_test.cc', 'rdma/slots.cc', 'rdma/sources.cc', 'rdma/transport.cc', 'rdma/verbs.cc',
  'rdma/verbs_fake.cc',
  'tcp/conn.cc', 'tcp/conn_write.cc', 'tcp/serving.cc', 'tcp/shard.cc', 'tcp/transport.cc', 'tcp/window_turns.cc',
  include_directories: inc,
  dependencies: [base_dep, wire_dep, tls_dep, uv_dep, ibverbs, rdmacm],
)
transport_dep = declare_dependency(
  link_with: transport_lib,
  include_directories: inc,
  dependencies: [base_dep, wire_dep, tls_dep, uv_dep],
)
