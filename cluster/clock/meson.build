clock_capnp = custom_target('clock.capnp', input: 'clock.capnp',
  output: ['clock.capnp.c++', 'clock.capnp.h'], command: capnp_cpp)
cluster_schemas += clock_capnp
