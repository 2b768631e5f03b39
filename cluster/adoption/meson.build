# Mailboxes with one replica become the content of a journal group.
cluster_adoption = static_library('cluster_adoption', 'adoptions.cpp',
  include_directories: root_inc, dependencies: [actors_dep] + cluster_parts)
cluster_parts += declare_dependency(link_with: cluster_adoption, dependencies: actors_dep)
