# The public API. A program includes <posthorn/posthorn.hpp>.
posthorn_api = static_library('posthorn_api',
  'activity.cpp', 'workflow_kind.cpp', 'deploy_check.cpp', 'run_calls.cpp', 'run_search.cpp',
  'actor_search.cpp', 'answer.cpp', 'durable.cpp', 'node.cpp', 'service.cpp', 'turn.cpp',
  'call_limits.cpp', 'schedules.cpp', 'client.cpp', 'list_position.cpp', 'stored_states.cpp',
  'output_events.cpp', 'tokens.cpp', 'watches.cpp', 'lease.cpp', 'light_client.cpp', 'listen.cpp',
  include_directories: root_inc, dependencies: [management_dep, capnp_dep, capnp_json_dep, caf_dep, boost_dep],
  override_options: hot_code, cpp_pch: small_pch['broker'])
# clang 14 cannot compile an inline coroutine, and so a workflow, with this check of UndefinedBehaviorSanitizer.
coroutine_args = []
if get_option('sanitize') == 'address' and cpp.get_id() == 'clang' and cpp.version().version_compare('< 15')
  coroutine_args = ['-fno-sanitize=function']
endif
posthorn_api_dep = declare_dependency(link_with: posthorn_api, include_directories: root_inc, compile_args: coroutine_args,
  dependencies: [management_dep, client_dep, capnp_dep, capnp_json_dep, hot_first_dep])

# `posthorn::run` has a library of its own, so that other programs do not link node/.
posthorn_run = static_library('posthorn_run', 'run.cpp', link_with: [posthorn_api, node, test_server],
  include_directories: root_inc, dependencies: [management_dep, client_dep, node_base_dep], override_options: cold_code,
  cpp_pch: small_pch['broker'])
posthorn_run_dep = declare_dependency(link_with: posthorn_run, dependencies: posthorn_api_dep)
