# The pure parts of ZMTP need neither CAF nor Asio, so the fuzzer and the command line build on them, too.
zmtp_codec = static_library('zmtp_codec', 'frame.cpp', 'handshake.cpp', 'message.cpp',
  include_directories: root_inc, dependencies: mailbox_dep)
zmtp_codec_dep = declare_dependency(link_with: zmtp_codec, include_directories: root_inc, dependencies: mailbox_dep)
if fuzz
  subdir_done()
endif

zmtp = static_library('zmtp',
  'gateway.cpp', 'session.cpp', 'session_deliveries.cpp', 'session_open.cpp', 'session_publish.cpp',
  include_directories: root_inc, cpp_args: version_args, dependencies: [gateway_core_dep, zmtp_codec_dep], cpp_pch: '../' + broker_pch)
zmtp_dep = declare_dependency(link_with: zmtp, include_directories: root_inc, dependencies: [gateway_core_dep, zmtp_codec_dep])
gateway_libraries += [zmtp_codec, zmtp]
