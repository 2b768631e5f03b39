# posthornd with durable actors whose turns tests/e2e/turn_ledger.py audits.
ledger_capnp = custom_target('ledger.capnp', input: 'ledger.capnp',
  output: ['ledger.capnp.c++', 'ledger.capnp.h'], command: capnp_cpp)
ledger_schema = static_library('ledger_schema', ledger_capnp, dependencies: capnp_dep, override_options: warnings_off,
  cpp_args: '-w')
executable('ledger_node', 'bookings.cpp', 'diaries.cpp', 'main.cpp', ledger_capnp[1], link_with: ledger_schema, override_options: 'optimization=0',
  dependencies: [node_dep, posthorn_api_dep])
