# posthorn, the command line. It needs no CAF.
cli = static_library('cli',
  'command_line.cpp', 'http_client.cpp', 'api_request.cpp', 'own_node.cpp', 'usage_error.cpp',
  'bench/bench.cpp', 'bench/bench_report.cpp', 'bench/consumer.cpp', 'bench/declare_load.cpp', 'bench/idle_load.cpp',
  'bench/load.cpp', 'bench/load_connection.cpp', 'bench/load_thread.cpp', 'bench/process_memory.cpp', 'bench/producer.cpp',
  'bench/message_client.cpp', 'bench/message_workers.cpp', 'bench/mqtt_client.cpp', 'bench/stomp_client.cpp',
  'bench/rate_plan.cpp', 'bench/request_pipe.cpp', 'bench/size_plan.cpp', 'bench/topology_plan.cpp',
  'cluster/backup_plan.cpp', 'cluster/cluster.cpp', 'cluster/cluster_backup.cpp', 'cluster/cluster_recover_directory.cpp',
  'cluster/cluster_maintenance.cpp', 'cluster/cluster_recover.cpp', 'cluster/cluster_status.cpp', 'cluster/former_node.cpp',
  'cluster/local_cluster.cpp', 'cluster/local_nodes.cpp', 'cluster/recovery_note.cpp', 'cluster/standby.cpp',
  'commands/actor_tree.cpp', 'commands/actors.cpp', 'commands/administration.cpp', 'commands/alarms.cpp', 'commands/backup.cpp',
  'commands/declarations.cpp', 'commands/definitions_upload.cpp', 'commands/delayed.cpp', 'commands/durable.cpp',
  'commands/actor_lifecycle.cpp', 'commands/shards.cpp', 'commands/workflows.cpp',
  'commands/events.cpp', 'commands/health.cpp', 'commands/init.cpp', 'commands/list_queues.cpp', 'commands/messages.cpp',
  'commands/moves.cpp', 'commands/new_service.cpp', 'commands/plans.cpp', 'commands/status.cpp', 'commands/streams.cpp',
  'commands/top.cpp', 'commands/trace.cpp', 'commands/verify.cpp',
  'rabbitmq/rabbitmqadmin_syntax.cpp', 'rabbitmq/rabbitmqctl_checks.cpp', 'rabbitmq/rabbitmqctl_cluster.cpp', 'rabbitmq/rabbitmqctl_lifecycle.cpp',
  'rabbitmq/rabbitmqctl_lists.cpp', 'rabbitmq/rabbitmqctl_nodes.cpp', 'rabbitmq/rabbitmqadmin_commands.cpp', 'rabbitmq/rabbitmq_plugins.cpp',
  'rabbitmq/rabbitmqctl_report.cpp', 'rabbitmq/rabbitmqctl_settings.cpp', 'rabbitmq/rabbitmqctl_setup.cpp', 'rabbitmq/rabbitmqctl_status.cpp',
  'rabbitmq/rabbitmqctl_syntax.cpp', 'rabbitmq/import_config.cpp', 'rabbitmq/list_formats.cpp',
  'terminal/ending_signals.cpp', 'terminal/human_time.cpp', 'terminal/password_prompt.cpp', 'terminal/progress_line.cpp',
  'terminal/terminal.cpp', 'terminal/text_table.cpp', 'terminal/work_progress.cpp',
  include_directories: root_inc, dependencies: [node_base_dep, amqp_client_dep, mqtt_codec_dep, stomp_codec_dep, cli11_dep, toml_dep, spdlog_dep],
  override_options: cold_code, cpp_pch: command_pch)
cli_dep = declare_dependency(link_with: cli, include_directories: root_inc, dependencies: [node_base_dep, amqp_client_dep])

posthorn_program = executable('posthorn', 'posthorn.cpp', include_directories: root_inc, dependencies: cli_dep,
  install: true, install_tag: 'node')
