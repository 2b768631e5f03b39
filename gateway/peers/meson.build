# Nodes of a cluster ask and tell each other here what their operators want to know.
management_capnp = custom_target('management.capnp', input: 'management.capnp',
  output: ['management.capnp.c++', 'management.capnp.h'], command: capnp_cpp)
management_schema = static_library('management_schema', management_capnp, include_directories: root_inc,
  dependencies: capnp_dep, override_options: warnings_off, cpp_args: '-w')
peers = static_library('peers', '../node_cluster.cpp',
  'backup_source.cpp',
  'cluster_metrics.cpp', 'desk.cpp', 'group_summaries.cpp', 'member_watch.cpp',
  'questions.cpp', 'queue_news.cpp', 'surveys.cpp', 'wire_values.cpp', management_capnp[1],
  include_directories: root_inc, cpp_pch: '../' + broker_pch,
  dependencies: [amqp091_dep, http_dep, actors_dep, boost_dep, caf_dep])
peers_dep = declare_dependency(link_with: [peers, management_schema])
