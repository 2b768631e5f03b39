# The pure parts of MQTT need neither CAF nor Asio, so the fuzzers and the command line build on them, too.
mqtt_codec = static_library('mqtt_codec',
  'message.cpp', 'packet.cpp', 'packet_client.cpp', 'packet_encoding.cpp', 'packet_fields.cpp', 'topic.cpp',
  include_directories: root_inc, dependencies: mailbox_dep, override_options: hot_code)
mqtt_capnp = custom_target('mqtt.capnp', input: 'mqtt.capnp', output: ['mqtt.capnp.c++', 'mqtt.capnp.h'], command: capnp_cpp)
mqtt_schema = static_library('mqtt_schema', mqtt_capnp, include_directories: root_inc, dependencies: capnp_dep,
  override_options: warnings_off, cpp_args: '-w')
mqtt_state = static_library('mqtt_state', 'addresses.cpp', 'records.cpp', 'retained_keys.cpp', 'session_state.cpp', mqtt_capnp[1],
  include_directories: root_inc, dependencies: mailbox_dep, override_options: hot_code)
mqtt_codec_dep = declare_dependency(link_with: [mqtt_state, mqtt_schema, mqtt_codec], include_directories: root_inc,
  dependencies: mailbox_dep)
if fuzz
  subdir_done()
endif

gateway_sources += files(
  'actor_calls.cpp', 'client.cpp', 'client_connect.cpp', 'client_context.cpp', 'client_ids.cpp', 'gateway.cpp', 'hub.cpp',
  'live_routes.cpp', 'local_subscribers.cpp', 'peer_gateways.cpp', 'receiver.cpp', 'retained_actor.cpp', 'sender.cpp',
  'session_actor.cpp', 'session_link.cpp', 'state_kind.cpp', 'state_turn.cpp', 'subscriptions.cpp', 'vhost_fence.cpp')
gateway_codecs += [mqtt_codec, mqtt_state]
