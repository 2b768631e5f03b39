storefront_capnp = custom_target('stock.capnp', input: 'stock.capnp',
  output: ['stock.capnp.c++', 'stock.capnp.h'], command: capnp_cpp)
storefront_schema = static_library('storefront_schema', storefront_capnp, build_by_default: get_option('tests'),
  dependencies: capnp_dep, override_options: warnings_off, cpp_args: '-w')
executable('stock', 'stock.cpp', override_options: cold_code,
  build_by_default: get_option('tests'), dependencies: [posthorn_run_dep, caf_dep, boost_dep,
  declare_dependency(link_with: storefront_schema, sources: storefront_capnp[1],
    include_directories: include_directories('.', is_system: true))])
