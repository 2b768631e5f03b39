# LMDB: environment, group commit, tables, backup, verify.
definitions_capnp = custom_target('schema.capnp', input: 'schema.capnp',
  output: ['schema.capnp.c++', 'schema.capnp.h'], command: capnp_cpp)
group_change_capnp = custom_target('group_change.capnp', input: 'group_change.capnp',
  output: ['group_change.capnp.c++', 'group_change.capnp.h'], command: capnp_cpp)
persist_schema = static_library('persist_schema', definitions_capnp, group_change_capnp, include_directories: root_inc,
  dependencies: capnp_dep, override_options: warnings_off, cpp_args: '-w')
persist_schema_dep = declare_dependency(link_with: persist_schema, sources: [definitions_capnp[1], group_change_capnp[1]],
  include_directories: root_inc, dependencies: capnp_dep)

persist_settings = {'include_directories': root_inc, 'dependencies': [mailbox_dep, persist_schema_dep, lmdb_dep, xxhash_dep]}
persist = static_library('persist',
  'store.cpp', 'store_actors.cpp', 'store_full_disk.cpp', 'store_log.cpp', 'store_partitions.cpp', 'store_reading.cpp',
  'lmdb/crash_record.cpp', 'lmdb/damage_guard.cpp', 'lmdb/environment.cpp', 'lmdb/file_system.cpp', 'lmdb/page_check.cpp',
  'lmdb/page_layout.cpp', 'lmdb/pages_ahead.cpp', 'lmdb/read_ahead.cpp', 'lmdb/record.cpp', 'lmdb/store_room.cpp',
  'lmdb/spill_map.cpp', 'lmdb/transaction.cpp', 'replicas/decoded_change.cpp', 'replicas/group_change.cpp', 'replicas/kept_content.cpp',
  'replicas/segment_patch.cpp',
  'replicas/replica_copy.cpp', 'replicas/replica_scrub.cpp', 'replicas/replica_transaction.cpp', 'replicas/replica_view.cpp',
  'replicas/replica_writer.cpp', 'replicas/replicas.cpp', 'replicas/unwritten_group.cpp', 'segments/segment_files.cpp',
  'segments/segment_output.cpp', 'segments/segment_record.cpp', 'segments/segment_scan.cpp', 'segments/segment_table.cpp',
  'segments/segment_writer.cpp', 'segments/topic_mailboxes.cpp', 'store/commit_log.cpp', 'store/commit_writer.cpp',
  'store/recent_changes.cpp', 'store/recovery.cpp', 'store/recovery_definitions.cpp', 'store/recovery_messages.cpp',
  'store/unread_mailbox.cpp', 'tables/actor_encryption.cpp', 'tables/encrypted_map.cpp', 'tables/actor_records.cpp', 'tables/actor_tables.cpp',
  'tables/definitions.cpp', 'tables/entry_tables.cpp', 'tables/kept_clock.cpp', 'tables/message_outlines.cpp',
  'tables/message_record.cpp', 'tables/past_deliveries_table.cpp', 'tables/pending_erasures.cpp', 'tables/receipt_table.cpp',
  'tables/replica_tables.cpp', 'tables/run_index.cpp', 'tables/seen_table.cpp', 'tables/shared_bodies.cpp', 'tables/store_tables.cpp',
  'tables/stored_keys.cpp', 'tables/stream_spans.cpp', 'tables/trash_table.cpp', 'tables/tree_events.cpp',
  'store/actor_reader.cpp', 'store/recent_actors.cpp', 'store/turn_admission.cpp',
  'store/stored_transactions.cpp', 'tables/name_rows.cpp', 'tables/replaced_records.cpp', 'tables/succession_record.cpp',
  override_options: hot_code, cpp_pch: small_pch['core'], kwargs: persist_settings)
persist_cold = static_library('persist_cold',
  'lmdb/damage_remedy.cpp', 'lmdb/directory_lock.cpp', 'lmdb/fatal_signals.cpp', 'lmdb/lock_file.cpp', 'lmdb/trial_read.cpp',
  'replicas/group_succession.cpp', 'replicas/mailbox_salvage.cpp', 'replicas/missing_spans.cpp',
  'replicas/partition_salvage.cpp', 'replicas/replica_adoption.cpp', 'store/backup_gate.cpp', 'store/restored_streams.cpp',
  'store/store_copy.cpp', 'store/store_file.cpp', 'store/store_rebuild.cpp', 'tables/access_table.cpp', 'tools/archive.cpp',
  'tools/backup.cpp', 'tools/backup_pieces.cpp', 'tools/compaction.cpp', 'tools/merged_store.cpp', 'tools/renumbering.cpp',
  'tools/segment_backup.cpp', 'tools/verify.cpp',
  'replicas/record_salvage.cpp', 'replicas/restored_transactions.cpp',
  override_options: cold_code, cpp_pch: small_pch['core'], kwargs: persist_settings)
persist_dep = declare_dependency(link_with: [persist, persist_cold], include_directories: root_inc,
  dependencies: [mailbox_dep, lmdb_dep])
