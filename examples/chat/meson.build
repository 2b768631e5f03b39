chat_example_capnp = custom_target('chat.capnp', input: 'chat.capnp', output: ['chat.capnp.c++', 'chat.capnp.h'],
  command: capnp_cpp)
chat_example_schema = static_library('chat_example_schema', chat_example_capnp, build_by_default: get_option('tests'),
  dependencies: capnp_dep,
  override_options: warnings_off, cpp_args: '-w')
chat_example_deps = [posthorn_api_dep, cli11_dep, caf_dep, boost_dep,
  declare_dependency(link_with: chat_example_schema, sources: chat_example_capnp[1],
    include_directories: include_directories('.', is_system: true))]
executable('chat', 'chat.cpp', override_options: cold_code,
  dependencies: chat_example_deps, build_by_default: get_option('tests'))
