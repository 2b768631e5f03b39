# How nodes reach each other. It needs no CAF.
link_capnp = custom_target('link.capnp', input: 'link.capnp', output: ['link.capnp.c++', 'link.capnp.h'],
  command: capnp_cpp)
cluster_links_schema = static_library('cluster_links_schema', link_capnp, include_directories: root_inc,
  dependencies: capnp_dep, override_options: warnings_off, cpp_args: '-w')
cluster_links = static_library('cluster_links',
  'address.cpp', 'complaints.cpp', 'connection.cpp', 'credentials.cpp', 'dialer.cpp', 'door.cpp', 'greeting.cpp', 'lane.cpp',
  'loop.cpp', 'peers.cpp', 'probe.cpp', 'session.cpp', 'stranger.cpp', 'tcp_links.cpp', 'tls_stream.cpp', link_capnp[1],
  include_directories: root_inc, dependencies: [mailbox_dep, capnp_dep, boost_dep, openssl_dep, threads_dep])
cluster_links_dep = declare_dependency(link_with: [cluster_links, cluster_links_schema], include_directories: root_inc,
  dependencies: [mailbox_dep, capnp_dep, boost_dep, openssl_dep, threads_dep])
cluster_parts += cluster_links_dep
