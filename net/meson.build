# TLS, the PROXY protocol, and HTTP.
net = static_library('net',
  'connector.cpp', 'http_client.cpp', 'network.cpp', 'proxy_protocol.cpp', 'tls.cpp', 'tls_client.cpp', 'websocket.cpp',
  'http/authorization.cpp', 'http/compression.cpp', 'http/cross_origin.cpp', 'http/foreign_page.cpp', 'http/form.cpp',
  'http/forwarding.cpp', 'http/message.cpp', 'http/query.cpp', 'http/server.cpp', 'http/session.cpp', 'http/session_events.cpp',
  'http/websocket_upgrade.cpp', 'http/connection_table.cpp',
  'io_threads.cpp',
  include_directories: root_inc, cpp_args: version_args, dependencies: [base_dep, openssl_dep, threads_dep],
  override_options: hot_code, cpp_pch: small_pch['json'])
net_dep = declare_dependency(link_with: net, include_directories: root_inc,
  dependencies: [base_dep, openssl_dep, threads_dep])
