# The node's store as the replica of journal groups.
cluster_store = static_library('cluster_store', 'stored_replicas.cpp', include_directories: root_inc,
  dependencies: [actors_dep, boost_dep])
cluster_store_dep = declare_dependency(link_with: cluster_store, dependencies: actors_dep)
cluster_parts += cluster_store_dep
