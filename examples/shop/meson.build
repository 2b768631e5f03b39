shop_example_capnp = custom_target('shop.capnp', input: 'shop.capnp', output: ['shop.capnp.c++', 'shop.capnp.h'],
  command: capnp_cpp)
shop_example_schema = static_library('shop_example_schema', shop_example_capnp, build_by_default: get_option('tests'),
  dependencies: capnp_dep,
  override_options: warnings_off, cpp_args: '-w')
shop_example_deps = [posthorn_api_dep, caf_dep, boost_dep,
  declare_dependency(link_with: shop_example_schema, sources: shop_example_capnp[1],
    include_directories: include_directories('.', is_system: true))]
executable('shop', 'shop.cpp', override_options: cold_code,
  dependencies: shop_example_deps, build_by_default: get_option('tests'))
