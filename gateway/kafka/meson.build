kafka_messages = custom_target('kafka_messages', input: ['generate.py', 'messages.txt'], output: ['messages.hpp', 'messages.cpp'],
  command: [find_program('python3'), '@INPUT@', '@OUTPUT@'])

# The pure parts need neither CAF nor Asio, so the fuzzers build on them, too.
kafka_codec = static_library('kafka_codec', kafka_messages,
  'wire.cpp', 'peer_frame.cpp',
  'sasl_messages.cpp',
  include_directories: root_inc, dependencies: mailbox_dep, override_options: hot_code)
kafka_codec_dep = declare_dependency(link_with: kafka_codec, sources: kafka_messages[0], include_directories: root_inc,
  dependencies: mailbox_dep)
if fuzz
  subdir_done()
endif

gateway_sources += files(
  'brokers.cpp', 'call.cpp', 'dispatch.cpp', 'fetch.cpp', 'find_coordinator.cpp', 'gateway.cpp', 'group_access.cpp',
  'group_commits.cpp', 'group_members.cpp', 'metadata.cpp', 'offsets.cpp', 'partitions.cpp', 'peer_service.cpp', 'peers.cpp',
  'produce.cpp', 'request_metrics.cpp', 'session.cpp', 'session_login.cpp', 'truncated_offsets.cpp', 'transaction_access.cpp',
  'transactions.cpp')
gateway_cold_sources += files(
  'admin_changes.cpp', 'admin_cluster.cpp', 'admin_configs.cpp', 'admin_topics.cpp', 'group_administration.cpp', 'sasl.cpp',
  'transaction_administration.cpp')
gateway_codecs += kafka_codec
