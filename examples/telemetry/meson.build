telemetry_capnp = custom_target('telemetry.capnp', input: 'telemetry.capnp',
  output: ['telemetry.capnp.c++', 'telemetry.capnp.h'], command: capnp_cpp)
telemetry_schema = static_library('telemetry_schema', telemetry_capnp, build_by_default: get_option('tests'),
  dependencies: capnp_dep,
  override_options: warnings_off, cpp_args: '-w')
executable('telemetry', 'telemetry.cpp', override_options: cold_code,
  build_by_default: get_option('tests'), dependencies: [posthorn_run_dep, caf_dep, boost_dep,
  declare_dependency(link_with: telemetry_schema, sources: telemetry_capnp[1],
    include_directories: include_directories('.', is_system: true))])
