console_example_capnp = custom_target('console.capnp', input: 'console.capnp',
  output: ['console.capnp.c++', 'console.capnp.h'], command: capnp_cpp)
console_example_schema = static_library('console_example_schema', console_example_capnp,
  build_by_default: get_option('tests'), dependencies: capnp_dep, override_options: warnings_off, cpp_args: '-w')
executable('console', 'console.cpp', build_by_default: get_option('tests'), override_options: 'optimization=0',
  dependencies: [posthorn_api_dep, caf_dep, boost_dep,
    declare_dependency(link_with: console_example_schema, sources: console_example_capnp[1],
      include_directories: include_directories('.', is_system: true))])
