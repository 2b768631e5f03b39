# A queue whose group has lost its majority goes on from one replica.
cluster_recovery = static_library('cluster_recovery', 'group_filler.cpp', 'recoveries.cpp',
  include_directories: root_inc, dependencies: [actors_dep] + cluster_parts)
cluster_parts += declare_dependency(link_with: cluster_recovery, dependencies: actors_dep)
