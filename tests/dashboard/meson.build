# The node that the dashboard's browser tests look at: dashboard/tests/browser/supervision.test.ts.
dashboard_shop_capnp = custom_target('shop.capnp', input: 'shop.capnp', output: ['shop.capnp.c++', 'shop.capnp.h'],
  command: capnp_cpp)
dashboard_shop_schema = static_library('dashboard_shop_schema', dashboard_shop_capnp, dependencies: capnp_dep,
  override_options: warnings_off, cpp_args: '-w')
executable('dashboard_shop', 'shop.cpp', override_options: cold_code,
  dependencies: [posthorn_api_dep, caf_dep, boost_dep,
  declare_dependency(link_with: dashboard_shop_schema, sources: dashboard_shop_capnp[1],
    include_directories: include_directories('.', is_system: true))])

# This is posthornd as -Ddashboard=disabled makes it: the linker takes the empty table of files, and leaves the full one out.
executable('posthornd_without_dashboard', '../../node/posthornd.cpp', '../../dashboard/without.cpp',
  include_directories: root_inc, dependencies: node_dep)
