# A program around `posthorn::run`, for tests/e2e/workers/run_service.py.
greeter_capnp = custom_target('greeter.capnp', input: 'greeter.capnp',
  output: ['greeter.capnp.c++', 'greeter.capnp.h'], command: capnp_cpp)
greeter_schema = static_library('greeter_schema', greeter_capnp, dependencies: capnp_dep, override_options: warnings_off,
  cpp_args: '-w')
executable('greeter', 'main.cpp', greeter_capnp[1], link_with: greeter_schema, override_options: 'optimization=0',
  dependencies: posthorn_run_dep)

# Its code throws everywhere, for tests/e2e/resilience/user_exceptions.py.
thrower_capnp = custom_target('thrower.capnp', input: 'thrower.capnp',
  output: ['thrower.capnp.c++', 'thrower.capnp.h'], command: capnp_cpp)
thrower_schema = static_library('thrower_schema', thrower_capnp, dependencies: capnp_dep, override_options: warnings_off,
  cpp_args: '-w')
executable('thrower', 'thrower.cpp', thrower_capnp[1], link_with: thrower_schema, override_options: 'optimization=0',
  dependencies: [posthorn_run_dep, capnp_json_dep])
