# posthornd. All but its main function is in libraries, which `posthorn::run` and the tests use too.

# `posthorn init` writes the file that an installation begins with.
configure_file(input: 'sample_settings.hpp.in', output: 'sample_settings.hpp',
  configuration: {'text': fs.read('../deploy/posthorn.toml')})

# What the command line uses too. It needs no CAF.
node_base = static_library('node_base',
  'admin_token.cpp', 'private_file.cpp', 'service_notifier.cpp', 'standard_output.cpp',
  'config/daemon_options.cpp', 'config/log.cpp', 'config/rabbitmq_config.cpp',
  'config/rabbitmq_formation.cpp', 'config/setting_faults.cpp', 'config/setting_table.cpp', 'config/setting_value.cpp',
  'config/settings.cpp', 'config/settings_file.cpp', 'config/settings_given.cpp', 'config/endpoint_setting.cpp',
  'config/config_term.cpp', 'config/login_setting.cpp', 'config/rabbitmq_ldap_queries.cpp', 'config/rabbitmq_logins.cpp',
  'config/process_setting.cpp', 'config/added_settings.cpp',
  include_directories: root_inc, cpp_args: version_args,
  dependencies: [access_dep, cluster_core_dep, amqp091_codec_dep, cli11_dep, toml_dep, spdlog_dep], override_options: cold_code,
  cpp_pch: small_pch['json'])
node_base_dep = declare_dependency(link_with: node_base, include_directories: root_inc, compile_args: version_args,
  dependencies: [cluster_core_dep, amqp091_codec_dep])

# `posthornd --test-server`
test_server = static_library('test_server',
  'test_server/simulated_nodes.cpp', 'test_server/test_calls.cpp', 'test_server/test_connection.cpp',
  'test_server/test_server.cpp', 'test_server/test_session.cpp',
  include_directories: root_inc, dependencies: cluster_simulator_dep, override_options: cold_code, cpp_pch: small_pch['broker'])

node = static_library('node',
  'admin_socket.cpp', 'announcement.cpp', 'daemon.cpp', 'first_definitions.cpp', 'first_start.cpp', 'membership.cpp',
  'membership_promotion.cpp', 'run.cpp', 'start_failure.cpp', 'start_watch.cpp', 'stopped_server.cpp', 'stopped_node.cpp',
  'store_change.cpp',
  'config/auth_config.cpp', 'config/otlp_config.cpp', 'config/part_settings.cpp', 'config/protocol_settings.cpp',
  'processes/child_process.cpp', 'processes/process_run.cpp', 'processes/run_connection.cpp',
  'processes/supervised_program.cpp', 'processes/worker_processes.cpp', 'worker_mode.cpp',
  include_directories: root_inc, dependencies: [node_base_dep, management_dep, spdlog_dep], override_options: cold_code,
  cpp_pch: small_pch['broker'])
node_dep = declare_dependency(link_with: [node, test_server], include_directories: root_inc,
  dependencies: [node_base_dep, management_dep, hot_first_dep])

if not is_product
  subdir_done()
endif

# With jemalloc, a run of a workflow takes 15 % less CPU time: docs/reference/performance.md. Sanitizers have their own allocator.
allocator_dep = get_option('sanitize') == 'none' ? dependency('jemalloc', required: false) : declare_dependency()
posthornd_program = executable('posthornd', 'posthornd.cpp', include_directories: root_inc, dependencies: [node_dep, allocator_dep],
  install: true, install_tag: 'node')

# posthornd with defects on demand, for the tests that prove that the checkers can fail. Never installed.
if get_option('tests')
  executable('faulty_node', '../tests/faulty_node/main.cpp', include_directories: root_inc, dependencies: node_dep,
    override_options: cold_code)
endif

# Scripts written for 0.1 and 0.2 find the command line beside posthornd in the build directory.
run_command('ln', '-sfn', '../cli/posthorn', meson.current_build_dir() / 'posthorn', check: true)
