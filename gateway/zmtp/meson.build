# The pure parts of ZMTP need neither CAF nor Asio, so the fuzzer and the command line build on them, too.
zmtp_codec = static_library('zmtp_codec', 'frame.cpp', 'handshake.cpp', 'message.cpp',
  include_directories: root_inc, dependencies: mailbox_dep, override_options: hot_code)
zmtp_codec_dep = declare_dependency(link_with: zmtp_codec, include_directories: root_inc, dependencies: mailbox_dep)
if fuzz
  subdir_done()
endif

gateway_sources += files(
  'gateway.cpp', 'session.cpp', 'session_deliveries.cpp', 'session_open.cpp', 'session_publish.cpp')
gateway_codecs += zmtp_codec
