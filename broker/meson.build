# What runs on the runtime: queues, virtual hosts, the committer, durable actors, and the state that they share.
lease_capnp = custom_target('lease.capnp', input: 'lease.capnp',
  output: ['lease.capnp.c++', 'lease.capnp.h'], command: capnp_cpp)
lease_schema = static_library('lease_schema', lease_capnp, include_directories: root_inc, dependencies: capnp_dep,
  override_options: warnings_off, cpp_args: '-w')
broker = static_library('broker',
  'access_proposer.cpp', 'access_registry.cpp', 'actor_registry.cpp', 'actor_registry_leads.cpp', 'alarms.cpp', 'broker.cpp',
  'broker_access.cpp', 'broker_events.cpp', 'broker_metrics.cpp', 'broker_problems.cpp', 'event_exchange.cpp',
  'failure_streak.cpp', 'former_member.cpp', 'health_history.cpp', 'message_tracer.cpp', 'messages.cpp', 'metrics_text.cpp', 'node_context.cpp', 'node_events.cpp',
  'node_totals.cpp', 'password_checker.cpp', 'port_factory.cpp', 'problems.cpp', 'queue_problems.cpp', 'quota_registry.cpp',
  'stranded_messages.cpp', 'test_node.cpp',
  'durable/actor_owners.cpp', 'durable/actor_kind.cpp', 'durable/actor_mailbox.cpp', 'durable/client.cpp', 'durable/crash_log.cpp',
  'durable/durable_actor.cpp', 'durable/equal_values.cpp', 'durable/history.cpp', 'durable/kind_stats.cpp',
  'durable/known_senders.cpp', 'durable/message_tree.cpp', 'durable/poison_problems.cpp', 'durable/queue_consumer.cpp',
  'durable/reminders.cpp', 'durable/router.cpp', 'durable/schema_fields.cpp', 'durable/trace_context.cpp', 'durable/turn.cpp',
  'durable/turn_runner.cpp', 'durable/volatile_timers.cpp', 'durable/activity_calls.cpp',
  'journal/batch_work.cpp', 'journal/committer.cpp', 'journal/disk_watch.cpp', 'journal/event_digest.cpp',
  'journal/local_journal.cpp',
  'queues/alternate_exchanges.cpp', 'queues/batch_writer.cpp', 'queues/trash.cpp', 'queues/channel_limit.cpp',
  'queues/dead_letter_sender.cpp', 'queues/exchange_histories.cpp', 'queues/late_erasure.cpp', 'queues/leader_records.cpp',
  'queues/leader_requests.cpp', 'queues/mailbox_actor.cpp', 'queues/mailbox_repairs.cpp', 'queues/mailbox_scan.cpp',
  'queues/noted_deliveries.cpp', 'queues/outgoing.cpp', 'queues/queue.cpp', 'queues/queue_peers.cpp', 'queues/queue_port.cpp',
  'queues/rebuild.cpp', 'queues/shared_limits.cpp', 'queues/stateful_exchange.cpp', 'queues/stream.cpp', 'queues/succession.cpp',
  'queues/target_capacity.cpp', 'queues/topology_proposer.cpp', 'queues/unread_queues.cpp', 'queues/vhost.cpp',
  'queues/vhost_start.cpp', 'queues/waiting_letters.cpp', 'queues/when_read.cpp', 'queues/leadership_guard.cpp',
  include_directories: root_inc, dependencies: [access_dep, actors_dep], cpp_pch: caf_pch)
broker_dep = declare_dependency(link_with: [broker, lease_schema], sources: lease_capnp[1], include_directories: root_inc,
  dependencies: [access_dep, actors_dep])
