calls_capnp = custom_target('calls.capnp', input: 'calls.capnp',
  output: ['calls.capnp.c++', 'calls.capnp.h'], command: capnp_cpp)
cluster_schemas += calls_capnp
