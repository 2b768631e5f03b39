# The pure parts of AMQP 1.0 need neither CAF nor Asio, so the fuzzers and the command line build on them, too.
amqp10_codec = static_library('amqp10_codec',
  'flow_control.cpp',
  'filter.cpp', 'frame.cpp', 'message.cpp', 'message_delivery.cpp', 'performatives.cpp',
  'address.cpp', 'management_messages.cpp', 'subscription.cpp', 'terminus.cpp',
  'client.cpp', 'client_links.cpp',
  include_directories: root_inc, dependencies: [mailbox_dep, xxhash_dep], override_options: hot_code)
amqp10_codec_dep = declare_dependency(link_with: amqp10_codec, include_directories: root_inc, dependencies: mailbox_dep)
if fuzz
  subdir_done()
endif

gateway_sources += files(
  'connection.cpp', 'connection_handshake.cpp', 'coordinator.cpp', 'gateway.cpp', 'session.cpp', 'session_incoming.cpp',
  'session_links.cpp', 'session_outcomes.cpp', 'session_outgoing.cpp', 'terminus_resolver.cpp')
gateway_cold_sources += files(
  'management.cpp')
gateway_codecs += amqp10_codec
