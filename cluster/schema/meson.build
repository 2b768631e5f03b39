# The schema that all nodes share. Its pure value needs no CAF, and is tested without.
shared_schema_capnp = custom_target('shared_schema.capnp', input: 'shared_schema.capnp',
  output: ['shared_schema.capnp.c++', 'shared_schema.capnp.h'], command: capnp_cpp)
cluster_schema_schema = static_library('cluster_schema_schema', shared_schema_capnp, include_directories: root_inc,
  dependencies: capnp_dep, override_options: warnings_off, cpp_args: '-w')
cluster_schema_value = static_library('cluster_schema_value',
  'schema.cpp', 'schema_codec.cpp', 'schema_groups.cpp', 'schema_members.cpp', 'schema_recovery.cpp', 'topology_difference.cpp',
  'absent_members.cpp', 'metadata_leases.cpp', shared_schema_capnp[1],
  include_directories: root_inc, dependencies: [access_dep, lmdb_dep])
cluster_schema_value_dep = declare_dependency(link_with: [cluster_schema_value, cluster_schema_schema],
  dependencies: [access_dep, lmdb_dep])
cluster_schema = static_library('cluster_schema',
  'schema_follower.cpp', 'shared_histories.cpp', 'shared_schema.cpp', 'replaced_outboxes.cpp', 'lease_keeper.cpp', shared_schema_capnp[1],
  include_directories: root_inc, dependencies: [cluster_schema_value_dep, actors_dep])
cluster_schema_dep = declare_dependency(link_with: [cluster_schema, cluster_schema_value, cluster_schema_schema],
  dependencies: actors_dep)
cluster_parts += cluster_schema_dep
