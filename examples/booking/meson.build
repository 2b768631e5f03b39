booking_capnp = custom_target('booking.capnp', input: 'booking.capnp',
  output: ['booking.capnp.c++', 'booking.capnp.h'], command: capnp_cpp)
booking_schema = static_library('booking_schema', booking_capnp, build_by_default: get_option('tests'),
  dependencies: capnp_dep,
  override_options: warnings_off, cpp_args: '-w')
executable('booking', 'booking.cpp', override_options: cold_code,
  build_by_default: get_option('tests'), dependencies: [posthorn_run_dep, caf_dep, boost_dep,
  declare_dependency(link_with: booking_schema, sources: booking_capnp[1],
    include_directories: include_directories('.', is_system: true))])
