# posthorn, the command line. It needs no CAF. Its hot code is the load that `posthorn bench` generates.
subdir('templates')
cli_settings = {'include_directories': root_inc,
  'dependencies': [node_base_dep, amqp_client_dep, mqtt_codec_dep, stomp_codec_dep, amqp10_codec_dep, zmtp_codec_dep, cli11_dep,
    toml_dep, spdlog_dep]}
cli = static_library('cli',
  'bench/amqp10_client.cpp', 'bench/consumer.cpp', 'bench/declare_load.cpp', 'bench/load.cpp', 'bench/load_connection.cpp',
  'bench/load_thread.cpp', 'bench/message_client.cpp', 'bench/message_workers.cpp', 'bench/mqtt_client.cpp',
  'bench/producer.cpp', 'bench/rate_plan.cpp', 'bench/request_pipe.cpp', 'bench/size_plan.cpp', 'bench/stomp_client.cpp',
  'bench/topology_plan.cpp', 'bench/zmtp_client.cpp',
  override_options: hot_code, cpp_pch: small_pch['json'], kwargs: cli_settings)
cli_cold = static_library('cli_cold',
  'api_request.cpp', 'command_line.cpp', 'erasure.cpp', 'http_client.cpp', 'own_node.cpp', 'temporary_directory.cpp', 'usage_error.cpp', 'bench/bench.cpp',
  'bench/bench_report.cpp', 'bench/idle_load.cpp', 'bench/process_memory.cpp', 'cluster/backup_plan.cpp',
  'cluster/cluster.cpp', 'cluster/cluster_backup.cpp', 'cluster/cluster_maintenance.cpp', 'cluster/cluster_recover.cpp',
  'cluster/cluster_recover_directory.cpp', 'cluster/cluster_status.cpp', 'cluster/former_node.cpp',
  'cluster/local_cluster.cpp', 'cluster/local_nodes.cpp', 'cluster/recovery_note.cpp', 'cluster/standby.cpp',
  'commands/actor_lifecycle.cpp', 'commands/actor_tree.cpp', 'commands/actors.cpp', 'commands/administration.cpp',
  'commands/alarms.cpp', 'commands/backup.cpp', 'commands/consumer_groups.cpp', 'commands/declarations.cpp',
  'commands/definitions_upload.cpp', 'commands/delayed.cpp', 'commands/durable.cpp', 'commands/events.cpp',
  'commands/health.cpp', 'commands/init.cpp', 'commands/keys.cpp', 'commands/links.cpp', 'commands/list_queues.cpp',
  'commands/messages.cpp', 'commands/moves.cpp', 'commands/new_service.cpp', 'commands/plans.cpp', 'commands/shards.cpp',
  'commands/run_controls.cpp', 'commands/schedules.cpp', 'commands/services.cpp',
  'commands/call_limits.cpp',
  'commands/stats_table.cpp', 'commands/status.cpp', 'commands/streams.cpp', 'commands/top.cpp', 'commands/topics.cpp',
  'commands/jobs.cpp', 'commands/run_filter_options.cpp', 'commands/run_search.cpp',
  'commands/trace.cpp', 'commands/verify.cpp', 'commands/workflows.cpp', 'migrate/backlog.cpp', 'migrate/link_setup.cpp',
  'migrate/migrate.cpp', 'migrate/plan.cpp', 'migrate/plan_checks.cpp', 'migrate/record.cpp', 'migrate/report.cpp',
  'migrate/snapshot.cpp', 'migrate/source_address.cpp', 'migrate/source_broker.cpp', 'migrate/steps.cpp',
  'migrate/tally.cpp', 'migrate/target_broker.cpp', 'rabbitmq/import_config.cpp', 'rabbitmq/list_formats.cpp', 'rabbitmq/rabbitmq_plugins.cpp',
  'rabbitmq/rabbitmqadmin_commands.cpp', 'rabbitmq/rabbitmqadmin_syntax.cpp', 'rabbitmq/rabbitmqctl_checks.cpp',
  'rabbitmq/rabbitmqctl_cluster.cpp', 'rabbitmq/rabbitmqctl_lifecycle.cpp', 'rabbitmq/rabbitmqctl_lists.cpp',
  'rabbitmq/rabbitmqctl_nodes.cpp', 'rabbitmq/rabbitmqctl_report.cpp', 'rabbitmq/rabbitmqctl_settings.cpp',
  'rabbitmq/rabbitmqctl_setup.cpp', 'rabbitmq/rabbitmqctl_status.cpp', 'rabbitmq/rabbitmqctl_syntax.cpp',
  'terminal/ending_signals.cpp', 'terminal/human_time.cpp', 'terminal/password_prompt.cpp', 'terminal/progress_line.cpp',
  'terminal/terminal.cpp', 'terminal/text_table.cpp', 'terminal/work_progress.cpp',
  'commands/types.cpp', 'commands/workers_run.cpp', 'types/python_stubs.cpp', 'types/stub_model.cpp', 'types/stub_text.cpp',
  'types/typescript_stubs.cpp',
  'commands/support_bundle.cpp', 'support/allow_lists.cpp', 'support/bundle_collector.cpp', 'support/machine_report.cpp',
  'support/tar_archive.cpp', 'commands/transactions.cpp',
  override_options: cold_code + ('unity_size=50' in cold_code ? ['unity_size=55'] : []),  # two units by default
  cpp_pch: small_pch['command'], kwargs: cli_settings)
# Only these need headers of durable/, to export the actors of a backup.
cli_states = static_library('cli_states',
  'states/actor_messages.cpp', 'states/backup_states.cpp', 'states/import_comparison.cpp', 'states/import_lines.cpp',
  'states/line_reader.cpp', 'states/state_calls.cpp', 'states/state_edit.cpp', 'states/state_export.cpp',
  'states/state_import.cpp', 'states/state_lists.cpp', 'states/state_sweeps.cpp', 'states/state_text.cpp',
  'terminal/confirmation.cpp',
  override_options: cold_code, include_directories: root_inc, dependencies: [durable_headers_dep, node_base_dep, cli11_dep])
cli_dep = declare_dependency(link_with: [cli, cli_cold, cli_states, actor_lines], include_directories: root_inc,
  dependencies: [node_base_dep, amqp_client_dep])

posthorn_program = executable('posthorn', 'posthorn.cpp', include_directories: root_inc, dependencies: cli_dep,
  link_whole: is_quick ? [cli, amqp_client, net, amqp091_codec, mqtt_codec, stomp_codec, amqp10_codec, zmtp_codec, mailbox, base] : [],
  install: true, install_tag: 'node')
