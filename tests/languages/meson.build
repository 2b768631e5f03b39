relay_capnp = custom_target('relay.capnp', input: 'relay.capnp',
  output: ['relay.capnp.c++', 'relay.capnp.h'], command: capnp_cpp)
relay_schema = static_library('relay_schema', relay_capnp, build_by_default: get_option('tests'),
  dependencies: capnp_dep, override_options: warnings_off, cpp_args: '-w')
foreach program : ['relay', 'caller']
  executable(program, program + '.cpp', override_options: cold_code,
    build_by_default: get_option('tests'), dependencies: [posthorn_api_dep, caf_dep, boost_dep,
    declare_dependency(link_with: relay_schema, sources: relay_capnp[1],
      include_directories: include_directories('.', is_system: true))])
endforeach
