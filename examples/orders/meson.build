orders_example_capnp = custom_target('orders.capnp', input: 'orders.capnp', output: ['orders.capnp.c++', 'orders.capnp.h'],
  command: capnp_cpp)
orders_example_schema = static_library('orders_example_schema', orders_example_capnp, build_by_default: get_option('tests'),
  dependencies: capnp_dep,
  override_options: warnings_off, cpp_args: '-w')
orders_example_deps = [posthorn_api_dep, cli11_dep, caf_dep, boost_dep,
  declare_dependency(link_with: orders_example_schema, sources: orders_example_capnp[1],
    include_directories: include_directories('.', is_system: true))]
executable('orders', 'orders.cpp', dependencies: orders_example_deps, build_by_default: get_option('tests'))
# The same with defects on demand, for tests/e2e/interop/examples.py: proof that its books can be wrong, and that it says so.
executable('orders_with_faults', 'orders.cpp', dependencies: orders_example_deps, cpp_args: '-DORDERS_FAULTS',
  override_options: 'optimization=0', build_by_default: get_option('tests'))
