# The way between clients and replicated mailboxes, which outlasts a change of the leader.
cluster_failover = static_library('cluster_failover', 'attachment.cpp', 'failover.cpp', 'group_holders.cpp', 'group_proxy.cpp',
  'holding.cpp', 'lead_guest.cpp', 'lead_guests.cpp',
  include_directories: root_inc, dependencies: [actors_dep] + cluster_parts)
cluster_failover_dep = declare_dependency(link_with: cluster_failover, dependencies: actors_dep)
cluster_parts += cluster_failover_dep
