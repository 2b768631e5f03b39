# Any node, any queue: proxies, stand-ins and outboxes.
traffic_capnp = custom_target('traffic.capnp', input: 'traffic.capnp', output: ['traffic.capnp.c++', 'traffic.capnp.h'],
  command: capnp_cpp)
cluster_queues_schema = static_library('cluster_queues_schema', traffic_capnp, include_directories: root_inc,
  dependencies: capnp_dep, override_options: warnings_off, cpp_args: '-w')
cluster_queues = static_library('cluster_queues', 'address_book.cpp', 'courier.cpp', 'outbox.cpp', 'proxies.cpp', 'remote_holders.cpp',
  'remote_queues.cpp', 'call_passage.cpp', 'schema_gate.cpp',
  'stand_ins.cpp', 'traffic_reading.cpp', 'traffic_writing.cpp', 'stalled_outboxes.cpp', traffic_capnp[1],
  include_directories: root_inc, dependencies: [actors_dep, boost_dep] + cluster_parts, link_with: cluster_queues_schema)
cluster_queues_dep = declare_dependency(link_with: [cluster_queues, cluster_queues_schema], dependencies: actors_dep)
cluster_parts += cluster_queues_dep
