# The pure parts of STOMP need neither CAF nor Asio, so the fuzzers and the command line build on them, too.
stomp_codec = static_library('stomp_codec',
  'destination.cpp', 'frame.cpp', 'message.cpp', 'negotiation.cpp', 'subscription_plan.cpp',
  include_directories: root_inc, dependencies: [mailbox_dep, xxhash_dep])
stomp_codec_dep = declare_dependency(link_with: stomp_codec, include_directories: root_inc, dependencies: mailbox_dep)
if fuzz
  subdir_done()
endif

stomp = static_library('stomp',
  'gateway.cpp', 'session.cpp', 'session_login.cpp', 'session_send.cpp', 'session_subscriptions.cpp',
  include_directories: root_inc, cpp_args: version_args, dependencies: [gateway_core_dep, stomp_codec_dep], cpp_pch: '../' + broker_pch)
stomp_dep = declare_dependency(link_with: stomp, include_directories: root_inc, dependencies: [gateway_core_dep, stomp_codec_dep])
gateway_libraries += [stomp_codec, stomp]
