# A program that embeds a node and exports its spans, for tests/e2e/interop/opentelemetry_export.py.
traced_capnp = custom_target('traced.capnp', input: 'traced.capnp',
  output: ['traced.capnp.c++', 'traced.capnp.h'], command: capnp_cpp)
traced_schema = static_library('traced_schema', traced_capnp, dependencies: capnp_dep, override_options: warnings_off,
  cpp_args: '-w')
executable('traced_node', 'main.cpp', traced_capnp[1], link_with: traced_schema, override_options: 'optimization=0',
  dependencies: posthorn_api_dep)
