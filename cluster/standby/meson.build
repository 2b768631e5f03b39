# A standby site: how far it has followed, and its promotion.
standby_capnp = custom_target('standby.capnp', input: 'standby.capnp', output: ['standby.capnp.c++', 'standby.capnp.h'],
  command: capnp_cpp)
cluster_standby_schema = static_library('cluster_standby_schema', standby_capnp, include_directories: root_inc,
  dependencies: capnp_dep, override_options: warnings_off, cpp_args: '-w')
cluster_standby_value = static_library('cluster_standby_value', 'recovery_point.cpp', include_directories: root_inc)
cluster_standby_value_dep = declare_dependency(link_with: cluster_standby_value)
cluster_standby = static_library('cluster_standby', 'promotion.cpp', 'standby_watch.cpp', standby_capnp[1],
  include_directories: root_inc, dependencies: [actors_dep] + cluster_parts, link_with: [cluster_standby_value, cluster_standby_schema])
cluster_parts += declare_dependency(link_with: [cluster_standby, cluster_standby_value, cluster_standby_schema], dependencies: actors_dep)
