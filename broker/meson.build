# The broker has the queues, virtual hosts, the committer, and the state that they share.
cjose_dep = dependency('cjose', include_type: 'system')
ldap_deps = [dependency('ldap', include_type: 'system'), dependency('lber', include_type: 'system')]
broker_settings = {'include_directories': root_inc,
  'dependencies': [access_dep, cjose_dep, ldap_deps, actors_dep, net_dep, capnp_json_dep]}
broker = static_library('broker',
  'broker.cpp', 'messages.cpp', 'node_context.cpp', 'port_factory.cpp', 'auth/auth_chain.cpp', 'auth/identity_cache.cpp',
  'auth/password_checker.cpp', 'interfaces/requests.cpp', 'journal/batch_work.cpp', 'journal/committer.cpp',
  'journal/disk_watch.cpp', 'journal/event_digest.cpp', 'journal/local_journal.cpp', 'journal/segment_thread.cpp',
  'kafka/coordinator.cpp', 'kafka/group_calls.cpp', 'kafka/log_reads.cpp', 'kafka/partition.cpp', 'kafka/partition_call.cpp',
  'kafka/partition_cleaner.cpp', 'kafka/partition_consumers.cpp', 'kafka/partition_context.cpp', 'kafka/partition_feeds.cpp',
  'kafka/partition_intake.cpp', 'kafka/partition_queries.cpp', 'kafka/reader_threads.cpp', 'kafka/record_cursor.cpp',
  'kafka/topic_problems.cpp', 'limits/alarms.cpp', 'limits/quota_registry.cpp', 'monitoring/load_history.cpp',
  'otlp/otlp_collector.cpp', 'otlp/otlp_json.cpp', 'otlp/span_exporter.cpp', 'publishing/firehose.cpp',
  'publishing/message_tracer.cpp', 'publishing/publish_path.cpp', 'publishing/send_rights.cpp',
  'queues/alternate_exchanges.cpp', 'queues/batch_encryption.cpp', 'queues/batch_writer.cpp', 'queues/channel_limit.cpp',
  'queues/consumer_selection.cpp', 'queues/dead_letter_sender.cpp', 'queues/deferred_writes.cpp',
  'queues/exchange_histories.cpp', 'queues/guarded_receivers.cpp', 'queues/late_erasure.cpp', 'queues/leader_records.cpp',
  'queues/leader_requests.cpp', 'queues/leadership_guard.cpp', 'queues/link_parcels.cpp', 'queues/link_positions.cpp',
  'queues/mailbox_actor.cpp', 'queues/mailbox_scan.cpp', 'queues/message_spans.cpp', 'queues/noted_deliveries.cpp',
  'queues/outgoing.cpp', 'queues/queue.cpp', 'queues/queue_peers.cpp', 'queues/queue_port.cpp', 'queues/rebuild.cpp',
  'queues/recalled_requests.cpp', 'queues/scheduled_delivery.cpp', 'queues/shared_ciphertexts.cpp', 'queues/shared_limits.cpp',
  'queues/stateful_exchange.cpp', 'queues/stream.cpp', 'queues/succession.cpp', 'queues/target_capacity.cpp',
  'queues/trash.cpp', 'queues/unhandled_letters.cpp', 'queues/unread_queues.cpp', 'queues/vhost.cpp',
  'queues/waiting_letters.cpp', 'queues/when_read.cpp', 'telemetry/client_flow.cpp', 'telemetry/discards.cpp',
  'telemetry/failure_streak.cpp', 'telemetry/flow_meter.cpp', 'telemetry/node_totals.cpp', 'telemetry/problems.cpp',
  'telemetry/trace_context.cpp', 'publishing/service_subscriptions.cpp', 'queues/subscribed_actor.cpp',
  'publishing/event_exchange.cpp',
  'monitoring/history_format.cpp', 'leader_calls.cpp',
  'kafka/partition_transactions.cpp',
  override_options: hot_code, cpp_pch: caf_pch, kwargs: broker_settings)
broker_cold = static_library('broker_cold',
  'broker_access.cpp', 'broker_metrics.cpp', 'broker_problems.cpp', 'auth/access_token.cpp', 'auth/jwks_cache.cpp',
  'auth/ldap_backend.cpp', 'auth/ldap_connection.cpp', 'auth/ldap_login.cpp', 'auth/ldap_rules.cpp', 'auth/oauth_backend.cpp',
  'auth/oauth_provider.cpp', 'auth/signing_key.cpp', 'auth/socket_watchdog.cpp', 'auth/token_scopes.cpp', 'catalog/catalog.cpp',
  'catalog/catalog_proposer.cpp', 'catalog/service_host.cpp',
  'catalog/vhost_keys.cpp', 'monitoring/health_history.cpp', 'monitoring/queue_problems.cpp',
  'queues/broker_events.cpp', 'queues/mailbox_repairs.cpp', 'queues/topology_proposer.cpp',
  'queues/vhost_start.cpp', 'queues/vhost_topics.cpp', 'restore/former_member.cpp', 'restore/stranded_messages.cpp',
  'telemetry/metrics_text.cpp', 'telemetry/node_events.cpp', 'monitoring/history_file.cpp',
  override_options: cold_code, cpp_pch: small_pch['caf'], kwargs: broker_settings)
# A program also needs `durable_dep`, which implements interfaces/actor_directory.hpp.
broker_dep = declare_dependency(link_with: [broker, broker_cold], include_directories: root_inc,
  dependencies: [access_dep, actors_dep, net_dep, capnp_json_dep])
