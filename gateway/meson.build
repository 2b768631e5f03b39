# The protocols that clients speak, and what they share.
subdir('amqp091')

gateway = static_library('gateway',
  'amqp091/client_socket.cpp', 'amqp091/connection.cpp', 'amqp091/handshake.cpp', 'amqp091/lingering_close.cpp',
  'amqp091/protocol_detector.cpp', 'amqp091/server.cpp', 'amqp091/session.cpp', 'amqp091/session_consumers.cpp',
  'amqp091/session_lease.cpp', 'amqp091/session_publish.cpp', 'amqp091/session_quota.cpp', 'amqp091/session_replies.cpp',
  'amqp091/session_report.cpp', 'amqp091/session_topology.cpp', 'amqp091/session_trace.cpp', 'amqp091/session_transaction.cpp',
  'core/requester.cpp', 'core/client_flow.cpp', 'core/awaited_replies.cpp', 'core/client_permissions.cpp', 'core/queue_traffic.cpp', 'core/reply_to.cpp',
  'core/transaction.cpp',
  include_directories: root_inc, cpp_args: version_args,
  dependencies: [broker_dep, amqp091_codec_dep, net_dep], cpp_pch: broker_pch)
gateway_dep = declare_dependency(link_with: gateway, include_directories: root_inc, compile_args: version_args,
  dependencies: [broker_dep, amqp091_codec_dep, net_dep])
