# Each part of the cluster is a library of its own, and stands on those before it.
cluster_parts = []
foreach part : ['links', 'consensus', 'schema', 'actors', 'queues']
  subdir(part)
endforeach
cluster_dep = declare_dependency(dependencies: cluster_parts + [actors_dep])
