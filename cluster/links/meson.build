link_capnp = custom_target('link.capnp', input: 'link.capnp',
  output: ['link.capnp.c++', 'link.capnp.h'], command: capnp_cpp)
cluster_schemas += link_capnp
