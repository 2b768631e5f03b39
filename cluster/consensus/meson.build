consensus_capnp = custom_target('consensus.capnp', input: 'consensus.capnp',
  output: ['consensus.capnp.c++', 'consensus.capnp.h'], command: capnp_cpp)
cluster_schemas += consensus_capnp
