# A C++ worker, for the tests that use tests/e2e/cpp_worker.py.
tally_capnp = custom_target('tally.capnp', input: 'tally.capnp',
  output: ['tally.capnp.c++', 'tally.capnp.h'], command: capnp_cpp)
tally_schema = static_library('tally_schema', tally_capnp, dependencies: capnp_dep, override_options: warnings_off,
  cpp_args: '-w')
executable('cpp_worker', 'main.cpp', tally_capnp[1], link_with: tally_schema, override_options: 'optimization=0',
  dependencies: posthorn_api_dep)
