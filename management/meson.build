subdir('peers')

# The HTTP API and the WebSocket of the dashboard. They need no CAF, and see the broker only through views/. Calls of actors
# and publishes are messages, so their routes are hot code.
management_api_settings = {'include_directories': root_inc, 'cpp_args': version_args,
  'dependencies': [dashboard_assets_dep, access_dep, net_dep]}
management_api = static_library('management_api',
  'api/access/login.cpp', 'api/core/call.cpp', 'api/core/json_answer.cpp', 'api/core/route.cpp',
  'api/durable/run_controls.cpp', 'api/durable/run_request.cpp',
  'api/durable/run_searches.cpp',
  'api/durable/actor_request.cpp', 'api/durable/applications.cpp', 'api/durable/call_tokens.cpp', 'api/durable/live_streams.cpp',
  'api/durable/durable.cpp', 'api/durable/workflows.cpp',
  'api/management.cpp', 'api/messaging/publish_get.cpp', 'api/routes.cpp', 'views/field_check.cpp', 'views/json_body.cpp',
  'api/core/given_values.cpp', 'api/core/other_nodes.cpp', 'api/placement.cpp',
  override_options: hot_code, cpp_pch: small_pch['json'], kwargs: management_api_settings)
management_api_cold = static_library('management_api_cold',
  'api/access/keys.cpp', 'api/access/limits.cpp', 'api/access/logins.cpp', 'api/access/oauth_sign_in.cpp',
  'api/access/permissions.cpp', 'api/access/sign_in.cpp', 'api/access/users.cpp', 'api/access/vhosts.cpp',
  'api/cluster/backups.cpp', 'api/cluster/cluster_checks.cpp', 'api/cluster/group_queues.cpp', 'api/cluster/groups.cpp',
  'api/cluster/maintenance.cpp', 'api/cluster/members.cpp', 'api/cluster/membership.cpp', 'api/cluster/merged.cpp',
  'api/cluster/recovery.cpp', 'api/cluster/replicas.cpp', 'api/cluster/shard_lists.cpp', 'api/cluster/shards.cpp',
  'api/cluster/standby.cpp', 'api/core/background_request.cpp', 'api/core/cookies.cpp',
  'api/core/internal_access.cpp', 'api/core/listing.cpp', 'api/core/object_list.cpp', 'api/core/open_metrics.cpp',
  'api/core/pages.cpp', 'api/core/samples.cpp', 'api/core/topology_request.cpp', 'api/core/visible_actors.cpp',
  'api/definitions/definitions.cpp', 'api/definitions/definitions_import.cpp', 'api/definitions/import_outcomes.cpp',
  'api/definitions/link_json.cpp', 'api/definitions/links.cpp', 'api/definitions/parameters.cpp',
  'api/definitions/policies.cpp', 'api/definitions/policy_losses.cpp', 'api/definitions/policy_plan.cpp',
  'api/durable/actor_lifecycle.cpp',
  'api/durable/durable_overview.cpp', 'api/durable/leader_parts.cpp', 'api/durable/openapi.cpp', 'api/durable/park_actors.cpp',
  'api/durable/call_limits.cpp',
  'api/durable/control_calls.cpp', 'api/durable/schedules.cpp', 'api/durable/services.cpp', 'views/json_schema.cpp',
  'api/messaging/bindings.cpp', 'api/messaging/client_totals.cpp', 'api/messaging/clients.cpp', 'api/messaging/delayed.cpp',
  'api/messaging/exchanges.cpp', 'api/messaging/json_edit.cpp', 'api/messaging/messages.cpp', 'api/messaging/move_request.cpp',
  'api/messaging/moves.cpp', 'api/messaging/queues.cpp', 'api/messaging/routing_plan.cpp', 'api/messaging/streams.cpp',
  'api/monitoring/actors.cpp', 'api/monitoring/alarms.cpp', 'api/monitoring/flow.cpp', 'api/monitoring/health.cpp',
  'api/monitoring/history.cpp', 'api/monitoring/history_parts.cpp', 'api/monitoring/overview.cpp', 'api/monitoring/trace.cpp',
  'api/topics/consumer_groups.cpp', 'api/topics/group_lag.cpp', 'api/topics/topic_job.cpp',
  'api/topics/topics.cpp', 'live/live_client.cpp', 'live/live_consumers.cpp', 'live/live_mirror.cpp', 'live/live_nodes.cpp',
  'live/live_relay.cpp', 'live/live_server.cpp', 'live/live_snapshots.cpp', 'live/live_socket.cpp', 'live/live_source.cpp',
  'live/live_subscription.cpp', 'live/live_supervision.cpp', 'live/live_tables.cpp', 'live/live_tree.cpp',
  'live/live_updates.cpp', 'live/peer_readings.cpp', 'views/audit.cpp', 'views/flow_graph.cpp', 'views/message_filter.cpp',
  'views/group_progress.cpp', 'live/live_listing.cpp', 'live/live_topics.cpp',
  'views/rated_counter.cpp',
  'api/durable/release_verdict.cpp', 'api/durable/service_parts.cpp', 'api/core/health_steps.cpp',
  'api/topics/transactions.cpp',
  override_options: cold_code, cpp_pch: small_pch['json'], kwargs: management_api_settings)
management_api_dep = declare_dependency(link_with: [management_api, management_api_cold], include_directories: root_inc,
  dependencies: [dashboard_assets_dep, access_dep, net_dep])

# The implementations of these views: on this node, and across the cluster.
management_settings = {'include_directories': root_inc, 'dependencies': [management_api_dep, gateway_dep, cluster_dep]}
management = static_library('management',
  'local/http_door.cpp', 'local/node_durable.cpp', 'local/node_publish_get.cpp', 'peers/peer_executor.cpp',
  'peers/peer_requests.cpp', 'local/open_calls.cpp', management_capnp[1],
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
  'local/node_services.cpp', 'local/release_runs.cpp', 'local/node_transactions.cpp',
  override_options: cold_code, cpp_pch: small_pch['broker'], kwargs: management_settings)
management_dep = declare_dependency(link_with: [management, management_cold, management_schema], include_directories: root_inc,
  dependencies: [management_api_dep, gateway_dep, cluster_dep])

# The linker keeps the first copy that it sees of an inline function or a template. In a quick build, that must not be an
# unoptimized one, so programs link these libraries before all others.
hot_libraries = [gateway, gateway_codecs, cluster, cluster_core, durable, broker, net, actors, persist, access, mailbox, base, management,
  management_api]
hot_libraries += caf_bundled ? [caf_core] : []
hot_first_dep = declare_dependency(link_whole: is_quick ? hot_libraries : [])
