# posthornd with the kinds that tests/e2e/network/applications.py calls over HTTP.
theatre_capnp = custom_target('theatre.capnp', input: 'theatre.capnp',
  output: ['theatre.capnp.c++', 'theatre.capnp.h'], command: capnp_cpp)
theatre_schema = static_library('theatre_schema', theatre_capnp, dependencies: capnp_dep, override_options: warnings_off,
  cpp_args: '-w')
executable('theatre_node', 'main.cpp', theatre_capnp[1], link_with: theatre_schema, override_options: 'optimization=0',
  dependencies: [node_dep, posthorn_api_dep])
