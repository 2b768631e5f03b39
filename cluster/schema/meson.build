shared_schema_capnp = custom_target('shared_schema.capnp', input: 'shared_schema.capnp',
  output: ['shared_schema.capnp.c++', 'shared_schema.capnp.h'], command: capnp_cpp)
cluster_schemas += shared_schema_capnp
