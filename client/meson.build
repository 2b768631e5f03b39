# Outbound connections. The first library needs no CAF: the command line uses it, too.
amqp_client = static_library('amqp_client',
  'amqp_client.cpp', 'open_runs.cpp', 'broker_connection.cpp', 'client_tls.cpp',
  'light_link.cpp', 'node_rotation.cpp', 'client_subscriptions.cpp', 'unconfirmed_messages.cpp',
  include_directories: root_inc, dependencies: [amqp091_codec_dep, net_dep],
  override_options: hot_code, cpp_pch: small_pch['json'])
amqp_client_dep = declare_dependency(link_with: amqp_client, include_directories: root_inc,
  dependencies: [amqp091_codec_dep, net_dep])

client = static_library('client', 'saved_stream.cpp', 'state_check.cpp',
  include_directories: root_inc, dependencies: [amqp_client_dep, durable_dep], override_options: hot_code)
worker_client = static_library('worker_client',
  'worker_login.cpp', 'worker_loop.cpp', 'worker_outbox.cpp', 'worker_socket.cpp', 'worker_threads.cpp', 'worker_token.cpp',
  'worker_main.cpp', 'node_connection.cpp', 'node_loop.cpp', 'call_keys.cpp', 'client_calls.cpp', 'call_link.cpp',
  'long_poll.cpp', 'reply_body.cpp',
  include_directories: root_inc, dependencies: [amqp_client_dep, durable_dep], override_options: hot_code)
client_dep = declare_dependency(link_with: [client, worker_client], include_directories: root_inc, dependencies: [amqp_client_dep, durable_dep])
