# Makes the durable actors of the stores that are kept of each format, and finds them again.
stores_capnp = custom_target('actors.capnp', input: 'actors.capnp', output: ['actors.capnp.c++', 'actors.capnp.h'],
  command: capnp_cpp)
stores_schema = static_library('stores_schema', stores_capnp, dependencies: capnp_dep, override_options: warnings_off,
  cpp_args: '-w')
stores_dep = declare_dependency(link_with: stores_schema, sources: stores_capnp[1],
  include_directories: include_directories('.', is_system: true), dependencies: [posthorn_api_dep, caf_dep, boost_dep])
executable('stored_actors', 'actors.cpp', override_options: cold_code,
  dependencies: stores_dep)
executable('stored_runs', 'runs.cpp', dependencies: [stores_dep, simulated_worker_dep], override_options: ['optimization=0'])
