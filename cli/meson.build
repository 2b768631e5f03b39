# posthorn, the command line. It needs no CAF.
cli = static_library('cli',
  'command_line.cpp', 'http_client.cpp', 'order.cpp', 'own_node.cpp', 'usage_error.cpp',
  'bench/bench.cpp', 'bench/bench_report.cpp', 'bench/consumer.cpp', 'bench/declare_load.cpp', 'bench/idle_load.cpp',
  'bench/load.cpp', 'bench/load_connection.cpp', 'bench/load_thread.cpp', 'bench/process_memory.cpp', 'bench/producer.cpp',
  'bench/rate_plan.cpp', 'bench/request_pipe.cpp', 'bench/size_plan.cpp', 'bench/topology_plan.cpp',
  'cluster/backup_plan.cpp', 'cluster/cluster.cpp', 'cluster/cluster_backup.cpp', 'cluster/cluster_bring_in.cpp',
  'cluster/cluster_care.cpp', 'cluster/cluster_recover.cpp', 'cluster/cluster_status.cpp', 'cluster/former_node.cpp',
  'cluster/local_cluster.cpp', 'cluster/local_nodes.cpp', 'cluster/recovery_note.cpp', 'cluster/standby.cpp',
  'commands/actor_tree.cpp', 'commands/actors.cpp', 'commands/administration.cpp', 'commands/alarms.cpp', 'commands/backup.cpp',
  'commands/declarations.cpp', 'commands/definitions_upload.cpp', 'commands/delayed.cpp', 'commands/durable.cpp',
  'commands/events.cpp', 'commands/health.cpp', 'commands/init.cpp', 'commands/list_queues.cpp', 'commands/messages.cpp',
  'commands/moves.cpp', 'commands/new_service.cpp', 'commands/plans.cpp', 'commands/status.cpp', 'commands/streams.cpp',
  'commands/top.cpp', 'commands/trace.cpp', 'commands/verify.cpp',
  'rabbitmq/admin_words.cpp', 'rabbitmq/familiar_checks.cpp', 'rabbitmq/familiar_cluster.cpp', 'rabbitmq/familiar_life.cpp',
  'rabbitmq/familiar_lists.cpp', 'rabbitmq/familiar_nodes.cpp', 'rabbitmq/familiar_orders.cpp', 'rabbitmq/familiar_plugins.cpp',
  'rabbitmq/familiar_report.cpp', 'rabbitmq/familiar_settings.cpp', 'rabbitmq/familiar_setup.cpp', 'rabbitmq/familiar_status.cpp',
  'rabbitmq/familiar_words.cpp', 'rabbitmq/import_config.cpp', 'rabbitmq/list_formats.cpp',
  'terminal/ending_signals.cpp', 'terminal/human_time.cpp', 'terminal/password_prompt.cpp', 'terminal/progress_line.cpp',
  'terminal/terminal.cpp', 'terminal/text_table.cpp', 'terminal/work_progress.cpp',
  include_directories: root_inc, dependencies: [node_base_dep, amqp_client_dep, cli11_dep, toml_dep, spdlog_dep],
  cpp_pch: command_pch)
cli_dep = declare_dependency(link_with: cli, include_directories: root_inc, dependencies: [node_base_dep, amqp_client_dep])

posthorn_program = executable('posthorn', 'posthorn.cpp', include_directories: root_inc, dependencies: cli_dep,
  install: true, install_tag: 'node')
