# A program's actors across nodes.
cluster_actors_capnp = custom_target('actors.capnp', input: 'actors.capnp',
  output: ['actors.capnp.c++', 'actors.capnp.h'], command: capnp_cpp)
cluster_actors_schema = static_library('cluster_actors_schema', cluster_actors_capnp, include_directories: root_inc,
  dependencies: capnp_dep, override_options: warnings_off, cpp_args: '-w')
cluster_actors = static_library('cluster_actors', 'actor_questions.cpp', 'actor_session.cpp', 'actor_stand_in.cpp',
  'guest_children.cpp', 'kind_leaders.cpp', 'packed_message.cpp', 'remote_actors.cpp', 'remote_children.cpp', 'remote_watches.cpp',
  'crash_exchange.cpp', cluster_actors_capnp[1],
  include_directories: root_inc, dependencies: [actors_dep, caf_dep, boost_dep])
cluster_actors_dep = declare_dependency(link_with: [cluster_actors, cluster_actors_schema],
  include_directories: root_inc, dependencies: actors_dep)
cluster_parts += cluster_actors_dep
