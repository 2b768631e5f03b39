# The pure parts of STOMP need neither CAF nor Asio, so the fuzzers and the command line build on them, too.
stomp_codec = static_library('stomp_codec',
  'destination.cpp', 'frame.cpp', 'message.cpp', 'negotiation.cpp', 'subscription_plan.cpp',
  include_directories: root_inc, dependencies: [mailbox_dep, xxhash_dep], override_options: hot_code)
stomp_codec_dep = declare_dependency(link_with: stomp_codec, include_directories: root_inc, dependencies: mailbox_dep)
if fuzz
  subdir_done()
endif

gateway_sources += files(
  'gateway.cpp', 'session.cpp', 'session_login.cpp', 'session_send.cpp', 'session_subscriptions.cpp')
gateway_codecs += stomp_codec
