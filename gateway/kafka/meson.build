kafka_messages = custom_target('kafka_messages', input: ['generate.py', 'messages.txt'], output: ['messages.hpp', 'messages.cpp'],
  command: [find_program('python3'), '@INPUT@', '@OUTPUT@'])

# The pure parts need neither CAF nor Asio, so the fuzzers build on them, too.
kafka_codec = static_library('kafka_codec', kafka_messages,
  'wire.cpp', 'peer_frame.cpp',
  'sasl_messages.cpp',
  include_directories: root_inc, dependencies: mailbox_dep)
kafka_codec_dep = declare_dependency(link_with: kafka_codec, sources: kafka_messages[0], include_directories: root_inc,
  dependencies: mailbox_dep)
if fuzz
  subdir_done()
endif

kafka_gateway = static_library('kafka_gateway',
  'call.cpp', 'gateway.cpp', 'request_metrics.cpp', 'session.cpp', 'session_login.cpp', 'dispatch.cpp', 'peers.cpp',
  'peer_service.cpp', 'partitions.cpp', 'metadata.cpp', 'produce.cpp', 'fetch.cpp', 'offsets.cpp', 'brokers.cpp', 'find_coordinator.cpp',
  'admin_changes.cpp', 'admin_topics.cpp', 'admin_configs.cpp', 'admin_cluster.cpp', 'sasl.cpp',
  'group_access.cpp', 'group_members.cpp', 'group_commits.cpp', 'group_administration.cpp',
  include_directories: root_inc, dependencies: [gateway_core_dep, kafka_codec_dep], cpp_pch: '../' + broker_pch)
kafka_gateway_dep = declare_dependency(link_with: kafka_gateway, include_directories: root_inc, dependencies: gateway_core_dep)
gateway_libraries += [kafka_codec, kafka_gateway]
