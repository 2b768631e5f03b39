# The pure codec: bytes to frames and methods, and back. It knows neither CAF nor Asio, so the fuzzers build it too,
# and the clients use it. The connections are built by ../meson.build.
amqp091_codec = static_library('amqp091_codec', 'frame.cpp', 'methods.cpp', '../core/first_octets.cpp',
  include_directories: root_inc, dependencies: mailbox_dep, override_options: hot_code)
amqp091_codec_dep = declare_dependency(link_with: amqp091_codec, include_directories: root_inc, dependencies: mailbox_dep)
