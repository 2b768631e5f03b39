# The runtime and the broker's actors: committer, queues, virtual hosts.
lease_capnp = custom_target('lease.capnp', input: 'lease.capnp', output: ['lease.capnp.c++', 'lease.capnp.h'],
  command: capnp_cpp)
lease_schema = static_library('lease_schema', lease_capnp, include_directories: root_inc, dependencies: capnp_dep,
  override_options: warnings_off, cpp_args: '-w')
actors = static_library('actors',
  'access_registry.cpp', 'broker.cpp', 'broker_events.cpp', 'broker_metrics.cpp', 'broker_problems.cpp', 'event_exchange.cpp', 'node_numbers.cpp', 'test_node.cpp', 'durable/actor_kind.cpp',
  'durable/actor_mailbox.cpp', 'durable/actor_registry.cpp', 'durable/client.cpp', 'durable/durable_actor.cpp', 'durable/equal_values.cpp',
  'durable/history.cpp', 'durable/kind_figures.cpp', 'durable/message_tree.cpp', 'durable/queue_consumer.cpp', 'durable/reminders.cpp', 'durable/router.cpp', 'durable/trace_context.cpp',
  'durable/turn.cpp', 'durable/turn_runner.cpp', 'durable/volatile_timers.cpp', 'journal/batch_writer.cpp',
  'journal/batch_work.cpp', 'journal/committer.cpp', 'journal/event_digest.cpp', 'journal/outgoing.cpp', 'queues/alternate_exchanges.cpp',
  'queues/bin.cpp', 'queues/channel_limit.cpp', 'queues/dead_letter_sender.cpp', 'queues/exchange_histories.cpp',
  'former_member.cpp', 'queues/succession.cpp', 'queues/led_records.cpp', 'queues/led_requests.cpp',
  'queues/mailbox_actor.cpp', 'queues/mailbox_repairs.cpp', 'queues/noted_deliveries.cpp', 'queues/port_factory.cpp', 'queues/queue.cpp',
  'queues/queue_peers.cpp', 'queues/queue_port.cpp', 'queues/shared_limits.cpp', 'queues/stateful_exchange.cpp',
  'queues/stream.cpp', 'queues/vhost.cpp', 'queues/vhost_start.cpp', 'queues/waiting_letters.cpp', 'queues/within_lead.cpp',
  'runtime/alarms.cpp', 'runtime/child_list.cpp', 'runtime/control_groups.cpp', 'runtime/event_bus.cpp',
  'runtime/fair_sharing.cpp', 'runtime/memory.cpp', 'runtime/own_actors.cpp', 'runtime/metrics_text.cpp', 'runtime/node_clock.cpp',
  'runtime/node_scheduler.cpp', 'runtime/password_checker.cpp', 'runtime/plain_actors.cpp', 'runtime/problems.cpp', 'runtime/processors.cpp',
  'runtime/run_here.cpp', 'runtime/simulation.cpp', 'runtime/supervisor.cpp', 'runtime/supervisor_checks.cpp',
  'runtime/supervisor_effects.cpp', 'runtime/supervisor_overruns.cpp', 'runtime/supervisor_rules.cpp',
  'runtime/supervisor_state.cpp', 'runtime/supervisor_tree.cpp', 'runtime/type_ids.cpp',
  'access_proposer.cpp', 'queues/topology_proposer.cpp',
  'durable/actor_registry_leads.cpp',
  'message_tracer.cpp', 'durable/schema_fields.cpp', 'durable/actor_homes.cpp',
  'health_history.cpp', 'node_events.cpp', 'queue_problems.cpp', 'journal/local_journal.cpp',
  include_directories: root_inc, dependencies: [access_dep, persist_dep, caf_dep, boost_dep], cpp_pch: caf_pch)
actors_dep = declare_dependency(link_with: [actors, lease_schema], sources: lease_capnp[1], include_directories: root_inc,
  dependencies: [access_dep, persist_dep, caf_dep])
