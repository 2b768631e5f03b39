subdir('peers')

# The HTTP API and the WebSocket of the dashboard. They need no CAF, and see the broker only through views/. Calls of actors
# and publishes are messages, so their routes are hot code.
management_api_settings = {'include_directories': root_inc, 'cpp_args': version_args,
  'dependencies': [dashboard_assets_dep, access_dep, net_dep]}
management_api = static_library('management_api',
  'api/actor_request.cpp', 'api/applications.cpp', 'api/call.cpp', 'api/durable.cpp', 'api/json_answer.cpp', 'api/login.cpp',
  'api/management.cpp', 'api/publish_get.cpp', 'api/route.cpp', 'api/routes.cpp', 'api/workflows.cpp',
  'views/field_check.cpp', 'views/json_body.cpp',
  override_options: hot_code, cpp_pch: small_pch['json'], kwargs: management_api_settings)
management_api_cold = static_library('management_api_cold',
  'api/actor_lifecycle.cpp', 'api/actors.cpp', 'api/alarms.cpp', 'api/background_request.cpp', 'api/backups.cpp',
  'api/bindings.cpp', 'api/client_totals.cpp', 'api/clients.cpp', 'api/cluster_checks.cpp', 'api/consumer_groups.cpp',
  'api/cookies.cpp', 'api/definitions.cpp', 'api/definitions_import.cpp', 'api/delayed.cpp',
  'api/durable_overview.cpp', 'api/exchanges.cpp', 'api/flow.cpp', 'api/given_values.cpp', 'api/group_lag.cpp',
  'api/group_queues.cpp', 'api/groups.cpp', 'api/health.cpp', 'api/history.cpp', 'api/history_parts.cpp',
  'api/import_outcomes.cpp', 'api/internal_access.cpp', 'api/json_edit.cpp', 'api/keys.cpp', 'api/leader_parts.cpp',
  'api/limits.cpp', 'api/link_json.cpp', 'api/links.cpp', 'api/listing.cpp', 'api/logins.cpp', 'api/maintenance.cpp',
  'api/members.cpp', 'api/membership.cpp', 'api/merged.cpp', 'api/messages.cpp', 'api/move_request.cpp', 'api/moves.cpp',
  'api/oauth_sign_in.cpp', 'api/object_list.cpp', 'api/open_metrics.cpp', 'api/openapi.cpp', 'api/other_nodes.cpp',
  'api/overview.cpp', 'api/pages.cpp', 'api/parameters.cpp', 'api/park_actors.cpp', 'api/permissions.cpp', 'api/placement.cpp',
  'api/policies.cpp', 'api/policy_plan.cpp', 'api/queues.cpp', 'api/recovery.cpp', 'api/replicas.cpp',
  'api/routing_plan.cpp', 'api/samples.cpp', 'api/shard_lists.cpp', 'api/shards.cpp', 'api/sign_in.cpp', 'api/standby.cpp',
  'api/streams.cpp', 'api/topic_job.cpp', 'api/topics.cpp', 'api/topology_request.cpp', 'api/trace.cpp', 'api/users.cpp',
  'api/vhosts.cpp', 'live/live_client.cpp', 'live/live_consumers.cpp', 'live/live_mirror.cpp',
  'live/live_nodes.cpp', 'live/live_relay.cpp', 'live/live_server.cpp', 'live/live_snapshots.cpp', 'live/live_socket.cpp',
  'live/live_source.cpp', 'live/live_subscription.cpp', 'live/live_supervision.cpp', 'live/live_tables.cpp',
  'live/live_tree.cpp', 'live/live_updates.cpp', 'live/peer_readings.cpp', 'views/audit.cpp', 'views/flow_graph.cpp',
  'views/message_filter.cpp', 'views/rated_counter.cpp',
  override_options: cold_code, cpp_pch: small_pch['json'], kwargs: management_api_settings)
management_api_dep = declare_dependency(link_with: [management_api, management_api_cold], include_directories: root_inc,
  dependencies: [dashboard_assets_dep, access_dep, net_dep])

# The implementations of these views: on this node, and across the cluster.
management_settings = {'include_directories': root_inc, 'dependencies': [management_api_dep, gateway_dep, cluster_dep]}
management = static_library('management',
  'local/http_door.cpp', 'local/node_durable.cpp', 'local/node_publish_get.cpp', 'peers/peer_executor.cpp',
  'peers/peer_requests.cpp', management_capnp[1],
  override_options: hot_code, cpp_pch: small_pch['broker'], kwargs: management_settings)
management_cold = static_library('management_cold',
  'local/led_actors.cpp', 'local/link_metrics.cpp', 'local/node_actors.cpp', 'local/node_administration.cpp',
  'local/node_clients.cpp', 'local/node_cluster.cpp', 'local/node_flow.cpp', 'local/node_live.cpp', 'local/node_messages.cpp',
  'local/node_metrics.cpp', 'local/node_oauth_client.cpp', 'local/node_queues.cpp', 'local/node_repairs.cpp',
  'local/node_status.cpp', 'local/node_streams.cpp', 'local/node_topics.cpp', 'local/node_topology.cpp',
  'local/queue_page.cpp', 'peers/backup_source.cpp', 'peers/cluster_metrics.cpp', 'peers/group_summaries.cpp',
  'peers/member_watch.cpp', 'peers/queue_updates.cpp', 'peers/surveys.cpp', 'peers/wire_values.cpp',
  'repair/background_jobs.cpp', 'repair/browse_job.cpp', 'repair/move_job.cpp', 'repair/moved_copy.cpp',
  'repair/partition_reader.cpp', 'repair/queue_handle.cpp', 'repair/undo_job.cpp', management_capnp[1],
  override_options: cold_code, cpp_pch: small_pch['broker'], kwargs: management_settings)
management_dep = declare_dependency(link_with: [management, management_cold, management_schema], include_directories: root_inc,
  dependencies: [management_api_dep, gateway_dep, cluster_dep])

# The linker keeps the first copy that it sees of an inline function or a template. In a quick build, that must not be an
# unoptimized one, so programs link these libraries before all others.
hot_libraries = [gateway, gateway_codecs, cluster, cluster_core, durable, broker, net, actors, persist, access, mailbox, base, management,
  management_api]
hot_libraries += caf_bundled ? [caf_core] : []
hot_first_dep = declare_dependency(link_whole: is_quick ? hot_libraries : [])
