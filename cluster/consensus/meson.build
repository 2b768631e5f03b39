# Raft groups, their log, and the members of a cluster. It needs no CAF.
raft_project = subproject('raft')
consensus_capnp = custom_target('consensus.capnp', input: 'consensus.capnp',
  output: ['consensus.capnp.c++', 'consensus.capnp.h'], command: capnp_cpp)
cluster_consensus_schema = static_library('cluster_consensus_schema', consensus_capnp, include_directories: root_inc,
  dependencies: capnp_dep, override_options: warnings_off, cpp_args: '-w')

cluster_consensus = static_library('cluster_consensus', consensus_capnp[1],
  'cluster_directory.cpp', 'consensus.cpp', 'flat_log.cpp', 'formation.cpp', 'group_wire.cpp', 'leader_desk.cpp',
  'log_block.cpp', 'log_folder.cpp', 'log_thread.cpp', 'member_table.cpp', 'peer_message.cpp', 'proposal_queue.cpp',
  'consensus_store.cpp', 'raft_core.cpp', 'schema_replica.cpp', 'schema_replica_log.cpp', 'consensus_doubt.cpp',
  include_directories: [root_inc, raft_project.get_variable('raft_inc')],
  link_with: [cluster_consensus_schema, raft_project.get_variable('raft_core')],
  dependencies: [persist_dep, xxhash_dep, threads_dep], cpp_pch: '../' + core_pch)
cluster_consensus_dep = declare_dependency(link_with: cluster_consensus, dependencies: [persist_dep, threads_dep])
cluster_parts += cluster_consensus_dep
