# The time that the members of a cluster share.
clock_capnp = custom_target('clock.capnp', input: 'clock.capnp', output: ['clock.capnp.c++', 'clock.capnp.h'], command: capnp_cpp)
cluster_clock_schema = static_library('cluster_clock_schema', clock_capnp, include_directories: root_inc,
  dependencies: capnp_dep, override_options: warnings_off, cpp_args: '-w')
cluster_clock = static_library('cluster_clock', 'clock_watch.cpp', clock_capnp[1],
  include_directories: root_inc, dependencies: [actors_dep] + cluster_parts, link_with: cluster_clock_schema)
cluster_parts += declare_dependency(link_with: [cluster_clock, cluster_clock_schema], dependencies: actors_dep)
