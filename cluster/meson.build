# Each part of the cluster is a library of its own, and stands on those before it.
cluster_parts = []
foreach part : ['links', 'consensus', 'groups', 'store', 'schema', 'actors', 'queues', 'leads', 'failover', 'adoption', 'recovery',
                'standby', 'discovery', 'clock']
  subdir(part)
endforeach

# This one puts them together.
cluster_node = static_library('cluster_node', 'cluster_node.cpp', 'surroundings.cpp', include_directories: root_inc,
  dependencies: [actors_dep, boost_dep] + cluster_parts)
cluster_parts += declare_dependency(link_with: cluster_node)
cluster_dep = declare_dependency(dependencies: cluster_parts + [actors_dep])
