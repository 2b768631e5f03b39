bench_actors_capnp = custom_target('counter.capnp', input: 'counter.capnp',
  output: ['counter.capnp.c++', 'counter.capnp.h'], command: capnp_cpp)
bench_actors_schema = static_library('bench_actors_schema', bench_actors_capnp, dependencies: capnp_dep,
  build_by_default: false,
  override_options: warnings_off, cpp_args: '-w')
executable('bench_actors', 'actors.cpp', build_by_default: false,
  dependencies: [allocator_dep, posthorn_api_dep, cli11_dep, caf_dep, boost_dep,
    declare_dependency(link_with: bench_actors_schema, sources: bench_actors_capnp[1],
      include_directories: include_directories('.', is_system: true))])
executable('shard_node', 'shard_node.cpp', build_by_default: false,
  dependencies: [posthorn_api_dep, node_dep, caf_dep, boost_dep,
    declare_dependency(link_with: bench_actors_schema, sources: bench_actors_capnp[1],
      include_directories: include_directories('.', is_system: true))])
executable('bench_workflows', 'workflows.cpp', build_by_default: false,
  dependencies: [posthorn_api_dep, cli11_dep,
    declare_dependency(link_with: bench_actors_schema, sources: bench_actors_capnp[1],
      include_directories: include_directories('.', is_system: true))])
executable('bench_search', 'search.cpp', workflow_capnp[1], build_by_default: false,
  dependencies: [allocator_dep, posthorn_api_dep, cli11_dep,
    declare_dependency(link_with: bench_actors_schema, sources: bench_actors_capnp[1],
      include_directories: include_directories('.', is_system: true))])
executable('bench_names', 'names.cpp', build_by_default: false,
  dependencies: [allocator_dep, posthorn_api_dep, cli11_dep,
    declare_dependency(link_with: bench_actors_schema, sources: bench_actors_capnp[1],
      include_directories: include_directories('.', is_system: true))])
executable('counter_node', 'counter_node.cpp', build_by_default: false,
  dependencies: [allocator_dep, posthorn_api_dep, node_dep, caf_dep, boost_dep,
    declare_dependency(link_with: bench_actors_schema, sources: bench_actors_capnp[1],
      include_directories: include_directories('.', is_system: true))])
backlog_capnp = custom_target('backlog.capnp', input: 'backlog.capnp',
  output: ['backlog.capnp.c++', 'backlog.capnp.h'], command: capnp_cpp)
backlog_schema = static_library('backlog_schema', backlog_capnp, dependencies: capnp_dep, build_by_default: false,
  override_options: warnings_off, cpp_args: '-w')
# It has the allocator of posthornd, because bench/backlog.py measures its memory.
executable('backlog_node', 'backlog_node.cpp', build_by_default: false,
  dependencies: [posthorn_run_dep, caf_dep, boost_dep,
    declare_dependency(link_with: backlog_schema, sources: backlog_capnp[1],
      include_directories: include_directories('.', is_system: true))])
