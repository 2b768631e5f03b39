# The protocols that clients speak, and what they share.
subdir('amqp091')

link_actor_capnp = custom_target('link_actor.capnp', input: 'link_actor.capnp',
  output: ['link_actor.capnp.c++', 'link_actor.capnp.h'], command: capnp_cpp)
link_actor_schema = static_library('link_actor_schema', link_actor_capnp, include_directories: root_inc, dependencies: capnp_dep,
  override_options: warnings_off, cpp_args: '-w')

# core/first_octets.cpp is part of the AMQP codec's library, which the fuzzers build without the broker.
gateway_core = static_library('gateway_core',
  'core/awaited_replies.cpp', 'core/broker_session.cpp', 'core/broker_session_consumers.cpp', 'core/broker_session_publish.cpp',
  'core/broker_session_report.cpp', 'core/broker_session_requests.cpp', 'core/broker_session_transaction.cpp',
  'core/broker_session_token.cpp',
  'core/client_permissions.cpp', 'core/client_socket.cpp', 'core/connection.cpp', 'core/lingering_close.cpp',
  'core/protocol_detector.cpp', 'core/queue_traffic.cpp', 'core/reply_to.cpp', 'core/requester.cpp', 'core/server.cpp',
  'core/server_context.cpp', 'core/transaction.cpp', 'core/builtin_kind.cpp', 'core/broker_session_links.cpp',
  'core/vhost_content.cpp',
  'core/link_actor.cpp', 'core/broker_session_credit.cpp', link_actor_capnp[1], link_with: link_actor_schema,
  include_directories: root_inc, dependencies: [broker_dep, amqp091_codec_dep, net_dep], cpp_pch: broker_pch)
gateway_core_dep = declare_dependency(link_with: gateway_core, include_directories: root_inc, compile_args: version_args,
  dependencies: [broker_dep, amqp091_codec_dep, net_dep])

# libposthorn contains these. Each protocol adds its own.
gateway_libraries = [amqp091_codec, link_actor_schema, gateway_core]
subdir('mqtt')
subdir('stomp')
subdir('kafka')
subdir('amqp10')
subdir('zmtp')
subdir('links')

gateway = static_library('gateway',
  'amqp091/connection.cpp', 'amqp091/handshake.cpp', 'amqp091/server.cpp', 'amqp091/session.cpp',
  'amqp091/session_consumers.cpp', 'amqp091/session_publish.cpp', 'amqp091/session_replies.cpp', 'amqp091/session_report.cpp',
  'amqp091/session_topology.cpp', 'amqp091/session_transaction.cpp',
  include_directories: root_inc, dependencies: link_service_dep, cpp_pch: broker_pch)
gateway_dep = declare_dependency(link_with: gateway,
  dependencies: [gateway_core_dep, mqtt_dep, stomp_dep, kafka_gateway_dep, amqp10_dep, zmtp_dep, link_service_dep])
gateway_libraries += gateway
