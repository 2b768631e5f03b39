# The protocols that clients speak, and what they share.
subdir('amqp091')

# core/first_octets.cpp is part of the AMQP codec's library, which the fuzzers build without the broker.
gateway_core = static_library('gateway_core',
  'core/awaited_replies.cpp', 'core/broker_session.cpp', 'core/broker_session_consumers.cpp', 'core/broker_session_publish.cpp',
  'core/broker_session_report.cpp', 'core/broker_session_requests.cpp', 'core/broker_session_transaction.cpp',
  'core/client_permissions.cpp', 'core/client_socket.cpp', 'core/connection.cpp', 'core/lingering_close.cpp',
  'core/protocol_detector.cpp', 'core/queue_traffic.cpp', 'core/reply_to.cpp', 'core/requester.cpp', 'core/server.cpp',
  'core/server_context.cpp', 'core/transaction.cpp',
  include_directories: root_inc, dependencies: [broker_dep, amqp091_codec_dep, net_dep], cpp_pch: broker_pch)
gateway_core_dep = declare_dependency(link_with: gateway_core, include_directories: root_inc, compile_args: version_args,
  dependencies: [broker_dep, amqp091_codec_dep, net_dep])

# libposthorn contains these. Each protocol adds its own.
gateway_libraries = [amqp091_codec, gateway_core]
subdir('mqtt')
subdir('stomp')

gateway = static_library('gateway',
  'amqp091/connection.cpp', 'amqp091/handshake.cpp', 'amqp091/server.cpp', 'amqp091/session.cpp',
  'amqp091/session_consumers.cpp', 'amqp091/session_publish.cpp', 'amqp091/session_replies.cpp', 'amqp091/session_report.cpp',
  'amqp091/session_topology.cpp', 'amqp091/session_transaction.cpp',
  include_directories: root_inc, dependencies: gateway_core_dep, cpp_pch: broker_pch)
gateway_dep = declare_dependency(link_with: gateway, dependencies: [gateway_core_dep, mqtt_dep, stomp_dep])
gateway_libraries += gateway
