traffic_capnp = custom_target('traffic.capnp', input: 'traffic.capnp',
  output: ['traffic.capnp.c++', 'traffic.capnp.h'], command: capnp_cpp)
cluster_schemas += traffic_capnp
