subdir('peers')

# The HTTP API and the WebSocket of the dashboard. They need no CAF, and see the broker only through views/.
management_api = static_library('management_api',
  'api/internal_access.cpp',
  'api/actors.cpp', 'api/alarms.cpp', 'api/backups.cpp', 'api/bindings.cpp', 'api/call.cpp', 'api/maintenance.cpp',
  'api/client_totals.cpp', 'api/clients.cpp', 'api/cluster_checks.cpp', 'api/definitions.cpp', 'api/definitions_import.cpp',
  'api/actor_lifecycle.cpp', 'api/shards.cpp', 'api/actor_request.cpp', 'api/applications.cpp', 'api/openapi.cpp', 'api/workflows.cpp',
  'api/delayed.cpp', 'api/durable.cpp', 'api/background_request.cpp', 'api/exchanges.cpp', 'api/given_values.cpp', 'api/groups.cpp',
  'api/health.cpp', 'api/import_outcomes.cpp', 'api/json_answer.cpp', 'api/json_edit.cpp', 'api/limits.cpp', 'api/listing.cpp',
  'api/keys.cpp',
  'api/login.cpp', 'api/logins.cpp', 'api/publish_get.cpp', 'api/management.cpp', 'api/members.cpp', 'api/membership.cpp',
  'api/messages.cpp', 'api/move_request.cpp', 'api/moves.cpp', 'api/object_list.cpp', 'api/open_metrics.cpp', 'api/overview.cpp',
  'api/pages.cpp', 'api/parameters.cpp', 'api/permissions.cpp', 'api/placement.cpp', 'api/policies.cpp', 'api/policy_plan.cpp',
  'api/queues.cpp', 'api/recovery.cpp', 'api/replicas.cpp', 'api/route.cpp', 'api/routes.cpp', 'api/routing_plan.cpp',
  'api/samples.cpp', 'api/sign_in.cpp', 'api/standby.cpp', 'api/streams.cpp', 'api/topology_request.cpp', 'api/trace.cpp',
  'api/users.cpp', 'api/vhosts.cpp', 'api/shard_lists.cpp', 'api/other_nodes.cpp',
  'live/live_updates.cpp', 'live/live_client.cpp', 'live/live_server.cpp', 'live/live_snapshots.cpp', 'live/live_socket.cpp',
  'live/live_tree.cpp', 'live/live_subscription.cpp', 'live/live_supervision.cpp',
  'api/durable_overview.cpp', 'api/leader_parts.cpp',
  'api/flow.cpp', 'views/flow_graph.cpp',
  'api/merged.cpp', 'live/live_nodes.cpp', 'live/live_tables.cpp', 'live/peer_readings.cpp',
  'live/live_mirror.cpp', 'live/live_relay.cpp', 'live/live_source.cpp', 'live/live_consumers.cpp', 'api/park_actors.cpp',
  'api/history.cpp', 'api/history_parts.cpp', 'api/group_queues.cpp', 'api/links.cpp', 'api/link_json.cpp',
  'views/audit.cpp', 'views/rated_counter.cpp', 'views/json_body.cpp', 'views/message_filter.cpp', 'views/field_check.cpp',
  'api/consumer_groups.cpp', 'api/group_lag.cpp', 'api/topic_job.cpp', 'api/topics.cpp',
  'api/cookies.cpp', 'api/oauth_sign_in.cpp',
  include_directories: root_inc, cpp_args: version_args,
  dependencies: [dashboard_assets_dep, access_dep, net_dep], override_options: cold_code, cpp_pch: json_pch)
management_api_dep = declare_dependency(link_with: management_api, include_directories: root_inc,
  dependencies: [dashboard_assets_dep, access_dep, net_dep])

# The implementations of these views: on this node, and across the cluster.
management = static_library('management', management_capnp[1],
  'local/http_door.cpp', 'local/node_actors.cpp', 'local/node_administration.cpp', 'local/node_clients.cpp',
  'local/node_cluster.cpp', 'local/node_durable.cpp', 'local/node_live.cpp', 'local/node_publish_get.cpp', 'local/node_messages.cpp',
  'local/node_metrics.cpp', 'local/node_queues.cpp', 'local/node_repairs.cpp', 'local/node_status.cpp', 'local/node_streams.cpp',
  'local/node_topology.cpp', 'local/queue_page.cpp',
  'local/led_actors.cpp',
  'local/node_flow.cpp', 'local/link_metrics.cpp',
  'peers/backup_source.cpp', 'peers/cluster_metrics.cpp', 'peers/peer_executor.cpp', 'peers/group_summaries.cpp', 'peers/member_watch.cpp',
  'peers/peer_requests.cpp', 'peers/queue_updates.cpp', 'peers/surveys.cpp', 'peers/wire_values.cpp',
  'repair/background_jobs.cpp', 'repair/browse_job.cpp', 'repair/moved_copy.cpp', 'repair/move_job.cpp', 'repair/queue_handle.cpp',
  'repair/undo_job.cpp', 'local/node_topics.cpp', 'repair/partition_reader.cpp', 'local/node_oauth_client.cpp',
  include_directories: root_inc, dependencies: [management_api_dep, gateway_dep, cluster_dep],
  override_options: cold_code, cpp_pch: broker_pch)
management_dep = declare_dependency(link_with: [management, management_schema], include_directories: root_inc,
  dependencies: [management_api_dep, gateway_dep, cluster_dep])
