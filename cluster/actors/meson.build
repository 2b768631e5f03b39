remote_actors_capnp = custom_target('actors.capnp', input: 'actors.capnp',
  output: ['actors.capnp.c++', 'actors.capnp.h'], command: capnp_cpp)
cluster_schemas += remote_actors_capnp
