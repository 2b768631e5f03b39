payments_capnp = custom_target('payments.capnp', input: 'payments.capnp',
  output: ['payments.capnp.c++', 'payments.capnp.h'], command: capnp_cpp)
payments_schema = static_library('payments_schema', payments_capnp, build_by_default: get_option('tests'),
  dependencies: capnp_dep,
  override_options: warnings_off, cpp_args: '-w')
executable('payments', 'payments.cpp', override_options: cold_code,
  build_by_default: get_option('tests'), dependencies: [posthorn_run_dep, caf_dep, boost_dep,
  declare_dependency(link_with: payments_schema, sources: payments_capnp[1],
    include_directories: include_directories('.', is_system: true))])
