# `./bootstrap.sh demo` builds and runs these. They are not installed.
demo_capnp = custom_target('demo.capnp', input: 'demo.capnp', output: ['demo.capnp.c++', 'demo.capnp.h'], command: capnp_cpp)
demo_schema = static_library('demo_schema', demo_capnp, build_by_default: get_option('tests'), dependencies: capnp_dep,
  override_options: warnings_off, cpp_args: '-w')
demo_dep = declare_dependency(link_with: demo_schema, sources: demo_capnp[1], dependencies: posthorn_api_dep,
  include_directories: include_directories('.', is_system: true))
executable('demo_node', 'node.cpp', build_by_default: get_option('tests'), dependencies: [demo_dep, posthorn_run_dep])
executable('demo_traffic', 'traffic.cpp', build_by_default: get_option('tests'), override_options: 'optimization=0',
  dependencies: [demo_dep, caf_dep, boost_dep])
