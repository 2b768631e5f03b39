# What runs on the runtime: queues, virtual hosts, the committer, durable actors, and the state that they share.
lease_capnp = custom_target('lease.capnp', input: 'lease.capnp',
  output: ['lease.capnp.c++', 'lease.capnp.h'], command: capnp_cpp)
workflow_capnp = custom_target('workflow.capnp', input: 'workflow.capnp',
  output: ['workflow.capnp.c++', 'workflow.capnp.h'], command: capnp_cpp)
lease_schema = static_library('lease_schema', lease_capnp, workflow_capnp, include_directories: root_inc, dependencies: capnp_dep,
  override_options: warnings_off, cpp_args: '-w')
cjose_dep = dependency('cjose', include_type: 'system')
ldap_deps = [dependency('ldap', include_type: 'system'), dependency('lber', include_type: 'system')]
broker_settings = {'include_directories': root_inc,
  'dependencies': [access_dep, cjose_dep, ldap_deps, actors_dep, net_dep, capnp_json_dep]}
broker = static_library('broker',
  'actor_registry.cpp', 'actor_registry_leads.cpp', 'alarms.cpp', 'broker.cpp', 'client_flow.cpp', 'failure_streak.cpp',
  'firehose.cpp', 'flow_meter.cpp', 'load_history.cpp', 'message_spans.cpp', 'message_tracer.cpp', 'messages.cpp',
  'node_context.cpp', 'node_totals.cpp', 'password_checker.cpp', 'port_factory.cpp', 'problems.cpp', 'publish_path.cpp',
  'quota_registry.cpp', 'shared_ciphertexts.cpp', 'auth/auth_chain.cpp', 'auth/identity_cache.cpp',
  'durable/activity_calls.cpp', 'durable/actor_entries.cpp', 'durable/actor_kind.cpp', 'durable/actor_mailbox.cpp',
  'durable/actor_order.cpp', 'durable/actor_owners.cpp', 'durable/blocked_publishes.cpp', 'durable/client.cpp',
  'durable/crash_log.cpp', 'durable/derived_data.cpp', 'durable/durable_actor.cpp', 'durable/durable_actor_orders.cpp',
  'durable/durable_actor_requests.cpp', 'durable/equal_values.cpp', 'durable/failed_attempts.cpp', 'durable/forget_timer.cpp',
  'durable/forgetting.cpp', 'durable/held_replies.cpp', 'durable/history.cpp', 'durable/json_bodies.cpp',
  'durable/kind_stats.cpp', 'durable/kind_sweeps.cpp', 'durable/known_callers.cpp', 'durable/known_senders.cpp',
  'durable/known_types.cpp', 'durable/message_tree.cpp', 'durable/queue_consumer.cpp', 'durable/recorded_replies.cpp',
  'durable/reminders.cpp', 'durable/requests.cpp', 'durable/router.cpp', 'durable/schema_fields.cpp',
  'durable/state_loading.cpp', 'durable/trace_context.cpp', 'durable/turn.cpp', 'durable/turn_maps.cpp',
  'durable/turn_replies.cpp', 'durable/turn_runner.cpp', 'durable/turn_span.cpp', 'durable/volatile_timers.cpp',
  'journal/batch_work.cpp', 'journal/committer.cpp', 'journal/disk_watch.cpp', 'journal/event_digest.cpp',
  'journal/local_journal.cpp', 'journal/segment_thread.cpp', 'kafka/coordinator.cpp', 'kafka/group_calls.cpp',
  'kafka/log_reads.cpp', 'kafka/partition.cpp', 'kafka/partition_call.cpp', 'kafka/partition_cleaner.cpp',
  'kafka/partition_consumers.cpp', 'kafka/partition_context.cpp', 'kafka/partition_feeds.cpp', 'kafka/partition_intake.cpp',
  'kafka/partition_queries.cpp', 'kafka/reader_threads.cpp', 'kafka/record_cursor.cpp', 'otlp/otlp_collector.cpp',
  'otlp/otlp_json.cpp', 'otlp/span_exporter.cpp', 'queues/alternate_exchanges.cpp', 'queues/batch_encryption.cpp',
  'queues/batch_writer.cpp', 'queues/channel_limit.cpp', 'queues/consumer_selection.cpp', 'queues/dead_letter_sender.cpp',
  'queues/deferred_writes.cpp', 'queues/exchange_histories.cpp', 'queues/late_erasure.cpp', 'queues/leader_records.cpp',
  'queues/leader_requests.cpp', 'queues/leadership_guard.cpp', 'queues/link_parcels.cpp', 'queues/mailbox_actor.cpp',
  'queues/mailbox_scan.cpp', 'queues/noted_deliveries.cpp', 'queues/outgoing.cpp', 'queues/queue.cpp',
  'queues/queue_peers.cpp', 'queues/queue_port.cpp', 'queues/rebuild.cpp', 'queues/scheduled_delivery.cpp',
  'queues/shared_limits.cpp', 'queues/stateful_exchange.cpp', 'queues/stream.cpp', 'queues/succession.cpp',
  'queues/target_capacity.cpp', 'queues/trash.cpp', 'queues/unread_queues.cpp', 'queues/vhost.cpp',
  'queues/waiting_letters.cpp', 'queues/when_read.cpp', 'workflows/execution.cpp', 'workflows/run_history.cpp',
  'workflows/run_turn.cpp', 'workflows/waits.cpp', 'workflows/worker_calls.cpp', 'workflows/workflow_handlers.cpp',
  workflow_capnp[1],
  override_options: hot_code, cpp_pch: caf_pch, kwargs: broker_settings)
broker_cold = static_library('broker_cold',
  'access_proposer.cpp', 'access_registry.cpp', 'broker_access.cpp', 'broker_events.cpp', 'broker_metrics.cpp',
  'broker_problems.cpp', 'event_exchange.cpp', 'former_member.cpp', 'health_history.cpp', 'metrics_text.cpp',
  'node_events.cpp', 'queue_problems.cpp', 'stranded_messages.cpp', 'test_node.cpp', 'vhost_keys.cpp', 'auth/access_token.cpp',
  'auth/jwks_cache.cpp', 'auth/ldap_backend.cpp', 'auth/ldap_connection.cpp', 'auth/ldap_login.cpp', 'auth/ldap_rules.cpp',
  'auth/oauth_backend.cpp', 'auth/oauth_provider.cpp', 'auth/signing_key.cpp', 'auth/socket_watchdog.cpp',
  'auth/token_scopes.cpp', 'durable/poison_problems.cpp', 'queues/mailbox_repairs.cpp', 'queues/topology_proposer.cpp',
  'queues/vhost_start.cpp', 'queues/vhost_topics.cpp', 'workflows/run_report.cpp', workflow_capnp[1],
  override_options: cold_code, cpp_pch: small_pch['caf'], kwargs: broker_settings)
broker_dep = declare_dependency(link_with: [broker, broker_cold, lease_schema], sources: lease_capnp[1], include_directories: root_inc,
  dependencies: [access_dep, actors_dep, net_dep, capnp_json_dep])
