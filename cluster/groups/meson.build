# The journal groups of a node: elections, leases, replicas and copies. It needs no CAF.
cluster_groups = static_library('cluster_groups', consensus_capnp[1],
  'copy_source.cpp', 'group_frames.cpp', 'group_leader.cpp', 'group_parts.cpp', 'group_replica.cpp', 'incoming_copy.cpp',
  'neighbours.cpp', 'replica_plan.cpp', 'spread_plan.cpp', 'spreading.cpp', 'replica_repair.cpp',
  include_directories: root_inc, dependencies: cluster_consensus_dep)
cluster_groups_dep = declare_dependency(link_with: cluster_groups, dependencies: cluster_consensus_dep)
cluster_parts += cluster_groups_dep
