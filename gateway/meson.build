# The doors, as one library: what node/ wires to the actors. The pure codec was built before, by amqp091/meson.build.

amqp091 = static_library('amqp091',
  'amqp091/client_permissions.cpp', 'amqp091/client_socket.cpp', 'amqp091/connection.cpp', 'amqp091/handshake.cpp',
  'amqp091/lingering_close.cpp', 'amqp091/protocol_detector.cpp', 'amqp091/queue_traffic.cpp', 'amqp091/reply_to.cpp',
  'amqp091/server.cpp', 'amqp091/session.cpp', 'amqp091/session_consumers.cpp', 'amqp091/session_publish.cpp', 'amqp091/session_quota.cpp',
  'amqp091/session_replies.cpp', 'amqp091/session_report.cpp', 'amqp091/session_topology.cpp', 'amqp091/session_trace.cpp', 'amqp091/session_transaction.cpp', 'amqp091/transaction.cpp',
  'amqp091/session_lease.cpp',
  include_directories: root_inc, cpp_args: version_args,
  dependencies: [actors_dep, amqp091_codec_dep, net_dep, boost_dep, caf_dep], cpp_pch: broker_pch)
amqp091_dep = declare_dependency(link_with: amqp091, include_directories: root_inc,
  dependencies: [actors_dep, amqp091_codec_dep, net_dep])

subdir('peers')

# What the HTTP door shows of a broker.
doors = static_library('doors', 'queue_page.cpp',
  'asker.cpp', 'http_door.cpp', 'node_actors.cpp', 'node_administration.cpp', 'node_clients.cpp', 'node_live.cpp', 'node_mail.cpp', 'node_messages.cpp', 'node_metrics.cpp', 'node_queues.cpp', 'node_status.cpp', 'node_topology.cpp',
  'awaited_answers.cpp', 'node_durable.cpp', 'node_streams.cpp',
  'repair/errands.cpp', 'repair/looking.cpp', 'repair/moved_copy.cpp', 'repair/moving.cpp', 'repair/node_repairs.cpp',
  'repair/queue_handle.cpp', 'repair/undoing.cpp',
  include_directories: root_inc, cpp_args: version_args, cpp_pch: broker_pch,
  dependencies: [amqp091_dep, http_dep, peers_dep, actors_dep, boost_dep, caf_dep])
doors_dep = declare_dependency(link_with: doors, include_directories: root_inc, compile_args: version_args,
  dependencies: [amqp091_dep, http_dep, peers_dep])

# The way to the actors of a node that runs elsewhere; the load generator has its connection, too.
amqp_client = static_library('amqp_client', 'remote/amqp_client.cpp',
  include_directories: root_inc, dependencies: amqp091_codec_dep, cpp_pch: core_pch)
amqp_client_dep = declare_dependency(link_with: amqp_client, include_directories: root_inc,
  dependencies: amqp091_codec_dep)
remote = static_library('remote', 'remote/amqp_link.cpp',
  include_directories: root_inc, cpp_pch: broker_pch, dependencies: [amqp_client_dep, actors_dep, boost_dep, caf_dep])
light = static_library('light', 'remote/client_tls.cpp', 'remote/light_link.cpp', 'remote/node_rotation.cpp',
  'remote/standing_orders.cpp', 'remote/unconfirmed_messages.cpp',
  include_directories: root_inc, dependencies: [amqp_client_dep, openssl_dep, threads_dep])
remote_dep = declare_dependency(link_with: [remote, light], include_directories: root_inc, dependencies: amqp_client_dep)

gateway_dep = declare_dependency(dependencies: [amqp091_codec_dep, amqp091_dep, http_dep, doors_dep, remote_dep])
