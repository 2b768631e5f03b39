standby_capnp = custom_target('standby.capnp', input: 'standby.capnp',
  output: ['standby.capnp.c++', 'standby.capnp.h'], command: capnp_cpp)
cluster_schemas += standby_capnp
