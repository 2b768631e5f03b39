# The protocols that clients speak, and what they share.
subdir('amqp091')

link_actor_capnp = custom_target('link_actor.capnp', input: 'link_actor.capnp',
  output: ['link_actor.capnp.c++', 'link_actor.capnp.h'], command: capnp_cpp)
link_actor_schema = static_library('link_actor_schema', link_actor_capnp, include_directories: root_inc, dependencies: capnp_dep,
  override_options: warnings_off, cpp_args: '-w')

# core/first_octets.cpp is part of the AMQP codec's library, which the fuzzers build without the broker.
gateway_sources = files(
  'core/awaited_replies.cpp', 'core/broker_session.cpp', 'core/broker_session_consumers.cpp', 'core/broker_session_credit.cpp',
  'core/broker_session_links.cpp', 'core/broker_session_publish.cpp', 'core/broker_session_report.cpp',
  'core/broker_session_requests.cpp', 'core/broker_session_token.cpp', 'core/broker_session_transaction.cpp',
  'core/builtin_kind.cpp', 'core/client_permissions.cpp', 'core/client_socket.cpp', 'core/connection.cpp',
  'core/lingering_close.cpp', 'core/link_actor.cpp', 'core/protocol_detector.cpp', 'core/queue_traffic.cpp',
  'core/reply_to.cpp', 'core/requester.cpp', 'core/server.cpp', 'core/server_context.cpp', 'core/transaction.cpp',
  'core/vhost_content.cpp',
  'amqp091/connection.cpp', 'amqp091/handshake.cpp', 'amqp091/server.cpp', 'amqp091/session.cpp',
  'amqp091/session_consumers.cpp', 'amqp091/session_publish.cpp', 'amqp091/session_replies.cpp', 'amqp091/session_report.cpp',
  'amqp091/session_topology.cpp', 'amqp091/session_transaction.cpp', 'core/broker_session_commit.cpp',
  'core/parked_frames.cpp')
gateway_cold_sources = []
gateway_codecs = [amqp091_codec]
# Each folder adds to these three lists. A library for each protocol would need a precompiled header of its own.
foreach folder : ['mqtt', 'stomp', 'kafka', 'amqp10', 'zmtp', 'worker', 'links']
  subdir(folder)
endforeach

gateway_deps = [durable_dep, net_dep, amqp091_codec_dep, mqtt_codec_dep, stomp_codec_dep, kafka_codec_dep, amqp10_codec_dep,
  zmtp_codec_dep]
gateway_settings = {'include_directories': root_inc, 'cpp_args': version_args, 'link_with': link_actor_schema,
  'dependencies': [gateway_deps, xxhash_dep]}
gateway = static_library('gateway', gateway_sources, link_actor_capnp[1],
  override_options: hot_code, cpp_pch: broker_pch, kwargs: gateway_settings)
gateway_cold = static_library('gateway_cold', gateway_cold_sources,
  override_options: cold_code, cpp_pch: small_pch['broker'], kwargs: gateway_settings)
gateway_dep = declare_dependency(link_with: [gateway, gateway_cold], include_directories: root_inc, compile_args: version_args,
  dependencies: gateway_deps)
