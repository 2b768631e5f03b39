# A node or a worker, for tests/e2e/workers/attempt_table.py.
payment_capnp = custom_target('payment.capnp', input: 'payment.capnp',
  output: ['payment.capnp.c++', 'payment.capnp.h'], command: capnp_cpp)
payment_schema = static_library('payment_schema', payment_capnp, dependencies: capnp_dep, override_options: warnings_off,
  cpp_args: '-w')
executable('payments', 'payments.cpp', payment_capnp[1], link_with: payment_schema, override_options: 'optimization=0',
  dependencies: posthorn_run_dep)
