# The WebSocket of `/live`: alone, because Beast's takes the compiler longer than all the rest.
http_live_socket = static_library('http_live_socket', 'live_socket.cpp', include_directories: root_inc,
  dependencies: [net_dep, boost_dep, threads_dep], cpp_pch: '../' + json_pch)

# The management door: an HTTP server, and what it answers. What it needs from the broker it declares itself.
http = static_library('http',
  'audit.cpp', 'import_outcomes.cpp', 'open_metrics.cpp',
  'message.cpp', 'server.cpp', 'session.cpp',
  'authorization.cpp', 'base64.cpp', 'compression.cpp', 'cross_origin.cpp', 'figure.cpp', 'form.cpp', 'json_answer.cpp', 'json_body.cpp', 'listing.cpp', 'object_list.cpp', 'query.cpp', 'samples.cpp', 'topology_order.cpp',
  'call.cpp', 'login.cpp', 'management.cpp', 'pages.cpp', 'policy_plan.cpp', 'route.cpp', 'routes.cpp', 'routing_plan.cpp', 'sign_in.cpp',
  'live_answer.cpp', 'live_client.cpp', 'live_door.cpp', 'live_pictures.cpp', 'live_tree.cpp', 'live_want.cpp',
  # one file for each resource
  'membership.cpp',
  'recovery.cpp',
  'standby.cpp',
  'actors.cpp', 'alarms.cpp', 'bindings.cpp', 'clients.cpp', 'definitions.cpp', 'definitions_import.cpp', 'delayed.cpp', 'exchanges.cpp', 'health.cpp',
  'limits.cpp', 'logins.cpp', 'mail.cpp', 'message_filter.cpp', 'messages.cpp', 'overview.cpp', 'parameters.cpp', 'permissions.cpp', 'policies.cpp', 'queues.cpp', 'replicas.cpp', 'users.cpp', 'vhosts.cpp',
  'client_totals.cpp', 'durable.cpp', 'given_values.cpp', 'streams.cpp', 'trace.cpp',
  'backups.cpp',
  'errand.cpp', 'json_edit.cpp', 'move_request.cpp', 'moves.cpp',
  'care.cpp',
  'cluster_checks.cpp', 'groups.cpp', 'members.cpp', 'placement.cpp',
  include_directories: root_inc, cpp_args: version_args, link_with: http_live_socket,
  dependencies: [dashboard_assets_dep, access_dep, mailbox_dep, net_dep, boost_dep, threads_dep], cpp_pch: '../' + json_pch)
http_dep = declare_dependency(link_with: http, include_directories: root_inc,
  dependencies: [dashboard_assets_dep, access_dep, mailbox_dep, net_dep, boost_dep, threads_dep])
