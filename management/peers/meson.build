management_capnp = custom_target('management.capnp', input: 'management.capnp',
  output: ['management.capnp.c++', 'management.capnp.h'], command: capnp_cpp)
management_schema = static_library('management_schema', management_capnp, include_directories: root_inc,
  dependencies: capnp_dep, override_options: warnings_off, cpp_args: '-w')
