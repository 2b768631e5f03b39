# A schema is compiled in its own folder, so that its header is included by that path.
cluster_schemas = []
foreach folder : ['links', 'consensus', 'schema', 'actors', 'queues', 'standby', 'clock', 'calls']
  subdir(folder)
endforeach
# Only this layer includes them. Passed on in a dependency, their folders would hide a program's own actors.capnp.h.
cluster_schema_headers = []
foreach schema : cluster_schemas
  cluster_schema_headers += schema[1]
endforeach
cluster_messages = static_library('cluster_messages', cluster_schemas, include_directories: root_inc,
  dependencies: capnp_dep, override_options: warnings_off, cpp_args: '-w')

raft_project = subproject('raft')
# An older C library has its resolver in a library of its own.
resolver_dep = cpp.find_library('resolv', required: false)

# The parts that need no CAF: links, consensus, Raft groups, discovery, and the cluster metadata as a value.
cluster_core_settings = {'include_directories': [root_inc, raft_project.get_variable('raft_inc')],
  'link_with': [cluster_messages, raft_project.get_variable('raft_core')],
  'dependencies': [access_dep, persist_dep, net_dep, xxhash_dep, resolver_dep]}
cluster_core = static_library('cluster_core',
  'consensus/consensus.cpp', 'consensus/consensus_doubt.cpp', 'consensus/consensus_store.cpp', 'consensus/flat_log.cpp',
  'consensus/group_wire.cpp', 'consensus/log_block.cpp', 'consensus/log_folder.cpp', 'consensus/log_thread.cpp',
  'consensus/member_table.cpp', 'consensus/peer_message.cpp', 'consensus/proposal_queue.cpp', 'consensus/raft_core.cpp',
  'consensus/schema_replica.cpp', 'consensus/schema_replica_log.cpp', 'groups/copy_source.cpp', 'groups/group_frames.cpp',
  'groups/group_leader.cpp', 'groups/group_parts.cpp', 'groups/group_peers.cpp', 'groups/group_replica.cpp',
  'groups/group_leader_lease.cpp', 'groups/patch_exchange.cpp', 'links/tunnels.cpp',
  'groups/incoming_copy.cpp', 'groups/replica_repair.cpp', 'links/connection.cpp', 'links/dialer.cpp', 'links/lane.cpp',
  'links/link_listener.cpp', 'links/loop.cpp', 'links/peers.cpp', 'links/session.cpp', 'links/tcp_links.cpp',
  'links/tls_stream.cpp', 'links/warning_limiter.cpp', 'schema/metadata_leases.cpp', 'schema/schema.cpp',
  'schema/schema_codec.cpp', 'schema/schema_groups.cpp', 'schema/topology_difference.cpp', 'standby/recovery_point.cpp',
  'consensus/cluster_directory.cpp', 'groups/replica_plan.cpp', 'groups/spreading.cpp', 'schema/absent_members.cpp',
  'standby/causal_cut.cpp',
  cluster_schema_headers,
  override_options: hot_code + ('unity_size=35' in hot_code ? ['unity_size=45'] : []),  # one unit by default
  cpp_pch: small_pch['json'], kwargs: cluster_core_settings)
cluster_core_cold = static_library('cluster_core_cold',
  'consensus/formation.cpp', 'consensus/leader_admission.cpp', 'consensus/stored_roster.cpp', 'discovery/absences.cpp',
  'discovery/discovery.cpp', 'discovery/dns_source.cpp', 'discovery/etcd_source.cpp', 'discovery/kubernetes_source.cpp',
  'discovery/listing.cpp', 'discovery/source_name.cpp', 'discovery/web_request.cpp', 'groups/leader_choice.cpp',
  'groups/spread_plan.cpp', 'links/address.cpp', 'links/credentials.cpp',
  'links/handshake_message.cpp', 'links/non_peer_client.cpp', 'links/probe.cpp',
  'schema/schema_members.cpp', 'schema/schema_recovery.cpp', 'schema/schema_shards.cpp', 'schema/schema_succession.cpp',
  'schema/schema_topics.cpp', cluster_schema_headers,
  override_options: cold_code, cpp_pch: small_pch['json'], kwargs: cluster_core_settings)
cluster_core_dep = declare_dependency(link_with: [cluster_core, cluster_core_cold, cluster_messages],
  include_directories: root_inc, dependencies: [access_dep, persist_dep, net_dep, resolver_dep])

# The parts that connect the broker's actors to them.
cluster_settings = {'include_directories': root_inc, 'dependencies': [cluster_core_dep, durable_dep]}
cluster = static_library('cluster',
  'node_environment.cpp', 'actors/actor_requests.cpp', 'actors/actor_session.cpp', 'actors/packed_message.cpp',
  'actors/remote_actor_proxy.cpp', 'actors/remote_actors.cpp', 'failover/attachment.cpp', 'failover/failover.cpp',
  'failover/group_holders.cpp', 'failover/group_proxy.cpp', 'failover/leader_session.cpp', 'failover/leader_sessions.cpp',
  'failover/tracked_deliveries.cpp', 'leads/journal_outboxes.cpp', 'leads/leader_journal.cpp', 'leads/node_leaderships.cpp',
  'queues/address_registry.cpp', 'queues/call_translation.cpp', 'queues/outbox.cpp', 'queues/outbox_relay.cpp',
  'queues/proxies.cpp', 'queues/remote_clients.cpp', 'queues/remote_holders.cpp', 'queues/remote_queues.cpp',
  'queues/schema_gate.cpp', 'queues/traffic_reading.cpp', 'queues/traffic_writing.cpp', 'schema/lease_keeper.cpp',
  'schema/shared_histories.cpp', 'schema/shared_schema.cpp', 'store/stored_replicas.cpp', cluster_schema_headers,
  'calls/call_frame.cpp', 'calls/member_calls.cpp', 'standby/node_stamps.cpp',
  override_options: hot_code, cpp_pch: small_pch['broker'], kwargs: cluster_settings)
cluster_cold = static_library('cluster_cold',
  'cluster_node.cpp', 'actors/crash_exchange.cpp', 'actors/hosted_children.cpp', 'actors/kind_leaders.cpp',
  'actors/remote_children.cpp', 'actors/remote_watches.cpp', 'actors/singleton_host.cpp', 'actors/singleton_orders.cpp',
  'adoption/adoptions.cpp', 'clock/clock_watch.cpp', 'queues/stalled_outboxes.cpp', 'recovery/group_filler.cpp',
  'recovery/recoveries.cpp', 'schema/key_reports.cpp', 'schema/replaced_outboxes.cpp', 'schema/schema_follower.cpp',
  'standby/ack_barrier.cpp',
  'standby/promotion.cpp', 'standby/standby_watch.cpp', 'succession/group_splitter.cpp', 'succession/successions.cpp',
  'recovery/last_decisions.cpp', 'adoption/conversions.cpp', 'succession/replica_backup.cpp', cluster_schema_headers,
  override_options: cold_code, cpp_pch: small_pch['broker'], kwargs: cluster_settings)
cluster_dep = declare_dependency(link_with: [cluster, cluster_cold], dependencies: [cluster_core_dep, durable_dep])

# Whole nodes in one thread: `test_cluster`, `posthornd --test-server`, and the project's own simulator tests.
# Its unit tests run hundreds of histories, so it is optimized.
cluster_simulator = static_library('cluster_simulator', cluster_schema_headers,
  'simulator/disk.cpp', 'simulator/fault_schedule.cpp', 'simulator/hosted_program.cpp', 'simulator/network.cpp',
  'simulator/process.cpp', 'simulator/program_cluster.cpp', 'simulator/raw_test_cluster.cpp', 'simulator/test_outcome.cpp',
  'simulator/world.cpp',
  include_directories: root_inc, dependencies: cluster_dep, override_options: hot_code, cpp_pch: small_pch['broker'])
cluster_simulator_dep = declare_dependency(link_with: cluster_simulator, dependencies: cluster_dep)
