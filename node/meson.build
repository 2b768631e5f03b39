# The programs: posthornd, the node, and posthorn, the command line. Everything else is a library, so that tests reach
# it; the library that wires the node knows all floors, the other one none above the codec, the store and the cluster's log.
node_args = version_args

# `posthorn init` writes the file that an installation begins with.
configure_file(input: 'sample_settings.hpp.in', output: 'sample_settings.hpp',
  configuration: {'text': fs.read('../deploy/posthorn.toml')})

node_base = static_library('node_base',
  'command_line.cpp', 'daemon_options.cpp', 'log.cpp', 'password_text.cpp', 'private_file.cpp', 'quantity.cpp',
  'rabbitmq_config.cpp', 'rabbitmq_formation.cpp', 'service_notifier.cpp', 'setting_faults.cpp', 'setting_table.cpp',
  'setting_value.cpp', 'settings.cpp', 'settings_file.cpp', 'settings_given.cpp', 'standard_output.cpp', 'typed_text.cpp', 'utf8.cpp',
  'commands/events.cpp', 'commands/plans.cpp',
  'commands/familiar_cluster.cpp', 'commands/familiar_life.cpp', 'commands/familiar_nodes.cpp',
  'commands/cluster.cpp', 'commands/cluster_care.cpp', 'commands/local_cluster.cpp', 'commands/local_nodes.cpp',
  'commands/actor_tree.cpp', 'commands/administration.cpp', 'commands/actors.cpp', 'commands/alarms.cpp', 'commands/answer_field.cpp', 'commands/delayed.cpp', 'commands/messages.cpp', 'commands/new_service.cpp', 'commands/bench.cpp',
  'commands/bench_report.cpp', 'commands/declarations.cpp', 'commands/ending_signals.cpp', 'commands/familiar_checks.cpp', 'commands/familiar_lists.cpp', 'commands/familiar_settings.cpp', 'commands/familiar_status.cpp', 'commands/list_formats.cpp', 'commands/familiar_orders.cpp', 'commands/familiar_words.cpp', 'commands/import_config.cpp', 'commands/password_prompt.cpp', 'commands/health.cpp', 'commands/http_client.cpp', 'commands/human_time.cpp', 'commands/init.cpp', 'commands/list_queues.cpp', 'commands/order.cpp',
  'commands/progress_line.cpp', 'commands/status.cpp', 'commands/terminal.cpp', 'commands/text_table.cpp', 'commands/top.cpp', 'commands/usage_error.cpp', 'commands/work_progress.cpp',
  'commands/moves.cpp', 'commands/backup.cpp', 'commands/verify.cpp', 'load/consumer.cpp', 'load/declare_load.cpp', 'load/idle_load.cpp',
  'load/load.cpp', 'load/load_connection.cpp', 'load/load_thread.cpp', 'load/process_memory.cpp',
  'load/producer.cpp', 'load/rate_plan.cpp', 'load/request_pipe.cpp', 'load/size_plan.cpp', 'load/topology_plan.cpp',
  'commands/durable.cpp', 'commands/cluster_status.cpp', 'commands/streams.cpp', 'commands/trace.cpp',
  'commands/cluster_bring_in.cpp', 'commands/cluster_recover.cpp', 'commands/former_node.cpp', 'commands/recovery_note.cpp',
  'commands/standby.cpp', 'commands/admin_words.cpp', 'commands/definitions_upload.cpp',
  'commands/backup_plan.cpp', 'commands/cluster_backup.cpp',
  'admin_token.cpp', 'commands/own_node.cpp', 'commands/familiar_plugins.cpp', 'commands/familiar_report.cpp', 'commands/familiar_setup.cpp',
  include_directories: root_inc, cpp_args: node_args,
  dependencies: [persist_dep, cluster_consensus_dep, cluster_links_dep, amqp_client_dep, http_dep, cli11_dep, toml_dep, spdlog_dep, threads_dep],
  cpp_pch: command_pch)
node_base_dep = declare_dependency(link_with: node_base, include_directories: root_inc,
  dependencies: [persist_dep, cluster_consensus_dep, cluster_links_dep, amqp_client_dep, http_dep, threads_dep])

node = static_library('node', 'daemon.cpp', 'first_definitions.cpp', 'first_start.cpp', 'part_settings.cpp', 'run.cpp',
  'announcement.cpp', 'membership.cpp', 'membership_promotion.cpp', 'start_failure.cpp', 'start_watch.cpp', 'store_change.cpp',
  'stopped_door.cpp', 'stopped_node.cpp', 'admin_socket.cpp',
  include_directories: root_inc, cpp_args: node_args, cpp_pch: broker_pch,
  dependencies: [node_base_dep, gateway_dep, cluster_dep, actors_dep, spdlog_dep])
node_dep = declare_dependency(link_with: node, include_directories: root_inc, compile_args: node_args,
  dependencies: [node_base_dep, gateway_dep, cluster_dep, actors_dep])

posthornd_program = executable('posthornd', 'posthornd.cpp', include_directories: root_inc, dependencies: node_dep, install: true, install_tag: 'node')
posthorn_program = executable('posthorn', 'posthorn.cpp', include_directories: root_inc, dependencies: node_base_dep, install: true, install_tag: 'node')

# posthornd with defects on demand, for the tests that prove that the checkers can fail. Never installed.
if get_option('tests')
  executable('faulty_node', '../tests/faulty_node/main.cpp', include_directories: root_inc, dependencies: node_dep)
endif
