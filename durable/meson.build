# Durable actors and workflows, on top of the mailboxes and journals of the broker.
lease_capnp = custom_target('lease.capnp', input: 'lease.capnp',
  output: ['lease.capnp.c++', 'lease.capnp.h'], command: capnp_cpp)
workflow_capnp = custom_target('workflow.capnp', input: 'workflow.capnp',
  output: ['workflow.capnp.c++', 'workflow.capnp.h'], command: capnp_cpp)
lease_schema = static_library('lease_schema', lease_capnp, workflow_capnp, include_directories: root_inc, dependencies: capnp_dep,
  override_options: warnings_off, cpp_args: '-w')
cctz_dep = cpp.find_library('cctz', has_headers: 'cctz/time_zone.h')
durable_settings = {'include_directories': root_inc, 'dependencies': [broker_dep, cctz_dep]}
durable = static_library('durable',
  'actor_directory.cpp', 'actor_registry.cpp', 'actor_registry_leadership.cpp', 'activities/activity_calls.cpp',
  'activities/worker_calls.cpp', 'client/blocked_publishes.cpp', 'client/client.cpp', 'client/queue_consumer.cpp',
  'encoding/equal_values.cpp', 'encoding/known_types.cpp', 'encoding/message_tree.cpp', 'encoding/schema_fields.cpp',
  'activities/call_heartbeat.cpp', 'activities/stored_calls.cpp', 'handler/durable_actor_attempts.cpp',
  'kinds/call_options.cpp', 'workflows/step_heartbeats.cpp',
  'handler/durable_actor.cpp', 'handler/durable_actor_calls.cpp', 'handler/durable_actor_commands.cpp',
  'handler/durable_actor_requests.cpp', 'handler/durable_actor_workers.cpp',
  'kinds/actor_command.cpp', 'kinds/actor_kind.cpp', 'kinds/actor_owners.cpp',
  'kinds/crash_log.cpp', 'kinds/forgetting.cpp', 'kinds/kind_stats.cpp', 'kinds/kind_sweeps.cpp', 'kinds/router.cpp',
  'state/actor_entries.cpp', 'state/history.cpp', 'state/known_callers.cpp', 'state/known_senders.cpp',
  'state/recent_replies.cpp',
  'state/state_loading.cpp', 'timers/forget_timer.cpp', 'timers/reminders.cpp', 'timers/volatile_timers.cpp',
  'turns/actor_mailbox.cpp', 'turns/actor_port.cpp', 'turns/derived_data.cpp', 'turns/failed_attempts.cpp',
  'turns/json_bodies.cpp', 'turns/key_epochs.cpp', 'turns/pending_replies.cpp', 'turns/recorded_replies.cpp', 'turns/turn.cpp',
  'turns/node_turn.cpp', 'turns/run_indexing.cpp',
  'turns/turn_maps.cpp', 'turns/turn_replies.cpp', 'turns/turn_runner.cpp', 'turns/turn_span.cpp', 'workflows/execution.cpp',
  'workflows/run_ending.cpp', 'workflows/run_history.cpp', 'workflows/run_steps.cpp', 'workflows/run_turn.cpp',
  'workflows/attributes.cpp', 'workflows/execution_guards.cpp', 'workflows/run_messages.cpp', 'workflows/run_start.cpp',
  'workflows/run_attempts.cpp', 'workflows/waits.cpp', 'workflows/workflow_handlers.cpp', 'turns/typed_kind.cpp', 'workflows/step.cpp', 'turns/translation.cpp',
  workflow_capnp[1],
  override_options: hot_code, cpp_pch: small_pch['broker'], kwargs: durable_settings)
durable_served = static_library('durable_served',
  'served/actor_items.cpp', 'served/function_attempts.cpp', 'served/remote_execution.cpp', 'served/run_items.cpp',
  'served/run_questions.cpp', 'served/served_actor.cpp', 'served/served_handlers.cpp', 'served/served_queries.cpp',
  'served/served_run.cpp', 'served/state_loader.cpp', 'served/task_channel.cpp',
  'served/call_attempts.cpp', 'served/call_items.cpp', 'served/served_activity.cpp',
  override_options: hot_code, cpp_pch: small_pch['broker'], kwargs: durable_settings)
durable_cold = static_library('durable_cold',
  'workflows/export_format.cpp', 'workflows/replay_check.cpp', 'workflows/run_export.cpp',
  'actor_registry_services.cpp', 'served/stored_kinds.cpp', 'workers/service_commands.cpp',
  'kinds/poison_problems.cpp', 'testing/test_node.cpp', 'workflows/retry_plan.cpp', 'workflows/run_problems.cpp',
  'workflows/reset_plan.cpp', 'workflows/run_cleanup.cpp', 'workflows/run_reset.cpp', 'workflows/start_request.cpp',
  'workflows/run_report.cpp', 'runners/schema_description.cpp', 'runners/service_description.cpp',
  workflow_capnp[1],
  override_options: cold_code, cpp_pch: small_pch['broker'], kwargs: durable_settings)
durable_workers = static_library('durable_workers',
  'workers/admission.cpp', 'workers/dispatcher.cpp', 'workers/dispatcher_choice.cpp', 'workers/hub_message.cpp', 'workers/hub_reports.cpp',
  'workers/hub_state.cpp', 'workers/release_table.cpp', 'workers/worker_hub.cpp', 'workers/worker_pool.cpp',
  'workers/turn_player.cpp', 'workers/turn_recorder.cpp',
  'workers/calls.cpp', 'workers/frame.cpp', 'workers/item.cpp', 'workers/run_fields.cpp',
  override_options: hot_code, cpp_pch: small_pch['broker'], kwargs: durable_settings)
durable_controls = static_library('durable_controls',
  'limits/held_leases.cpp', 'limits/limit_actor.cpp', 'limits/limit_feature.cpp', 'limits/limit_queue.cpp', 'limits/limit_reports.cpp',
  'limits/limit_messages.cpp', 'limits/limit_rule.cpp', 'limits/limit_state.cpp', 'limits/permit_keeper.cpp', 'limits/permits.cpp',
  'search/job_actor.cpp', 'search/job_record.cpp', 'search/job_turn.cpp', 'search/led_runs.cpp', 'search/run_query.cpp',
  'search/run_search.cpp', 'search/search_feature.cpp',
  'schedules/schedule_actor.cpp', 'schedules/schedule_feature.cpp', 'schedules/schedule_spec.cpp', 'schedules/schedule_state.cpp',
  'schedules/zoned_cron.cpp',
  'builtin_features.cpp', 'control/builtin_feature.cpp', 'control/control_call.cpp', 'control/control_hub.cpp',
  'control/definition_follower.cpp', 'control/open_requests.cpp',
  workflow_capnp[1],
  override_options: cold_code, cpp_pch: small_pch['broker'], kwargs: durable_settings)
durable_runners = static_library('durable_runners',
  'runners/call_tasks.cpp',
  'runners/actor_tasks.cpp', 'runners/task_reads.cpp', 'runners/task_runner.cpp',
  'runners/run_entries.cpp', 'runners/run_tasks.cpp',
  workflow_capnp[1],
  override_options: hot_code, cpp_pch: small_pch['broker'], kwargs: durable_settings)
durable_dep = declare_dependency(link_with: [durable_runners, durable, durable_controls, durable_served, durable_workers, durable_cold, lease_schema], sources: lease_capnp[1], dependencies: broker_dep)
