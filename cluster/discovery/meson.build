# How nodes find each other without a list. It needs no CAF. An older C library has its resolver in a library of its own.
resolver_dep = meson.get_compiler('cpp').find_library('resolv', required: false)
cluster_discovery = static_library('cluster_discovery',
  'absences.cpp', 'discovery.cpp', 'dns_source.cpp', 'etcd_source.cpp', 'kubernetes_source.cpp', 'listing.cpp', 'source_name.cpp',
  'web_request.cpp',
  include_directories: root_inc, dependencies: [cluster_links_dep, access_dep, lmdb_dep, resolver_dep], cpp_pch: '../' + json_pch)
cluster_discovery_dep = declare_dependency(link_with: cluster_discovery, dependencies: [cluster_links_dep, access_dep, resolver_dep])
cluster_parts += cluster_discovery_dep
