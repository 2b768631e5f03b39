# LMDB: environment, group commit, tables, backup, verify.
definitions_capnp = custom_target('schema.capnp', input: 'schema.capnp',
  output: ['schema.capnp.c++', 'schema.capnp.h'], command: capnp_cpp)
group_change_capnp = custom_target('group_change.capnp', input: 'group_change.capnp',
  output: ['group_change.capnp.c++', 'group_change.capnp.h'], command: capnp_cpp)
persist_schema = static_library('persist_schema', definitions_capnp, group_change_capnp, include_directories: root_inc,
  dependencies: capnp_dep, override_options: warnings_off, cpp_args: '-w')
persist_schema_dep = declare_dependency(link_with: persist_schema, sources: [definitions_capnp[1], group_change_capnp[1]],
  include_directories: root_inc, dependencies: capnp_dep)

persist = static_library('persist',
  'access_table.cpp', 'actor_records.cpp', 'actor_tables.cpp', 'archive.cpp', 'backup.cpp', 'bin_table.cpp', 'commit_log.cpp', 'commit_writer.cpp', 'damage_guard.cpp',
  'definitions.cpp', 'directory_lock.cpp', 'environment.cpp', 'file_system.cpp', 'kept_clock.cpp', 'lock_file.cpp',
  'message_record.cpp', 'pages_ahead.cpp', 'past_deliveries_table.cpp', 'pending_erasures.cpp', 'read_ahead.cpp', 'receipt_table.cpp', 'recent_changes.cpp', 'record.cpp',
  'recovery.cpp', 'recovery_definitions.cpp', 'recovery_messages.cpp', 'seen_table.cpp', 'store.cpp', 'store_copy.cpp', 'store_file.cpp',
  'store_full_disk.cpp', 'store_log.cpp', 'store_reading.cpp', 'store_room.cpp', 'store_tables.cpp', 'transaction.cpp',
  'tree_events.cpp', 'trial_read.cpp', 'verify.cpp', 'compaction.cpp',
  'backup_gate.cpp', 'decoded_change.cpp', 'group_change.cpp', 'replica_adoption.cpp', 'replica_copy.cpp', 'replica_tables.cpp',
  'replica_transaction.cpp', 'replica_view.cpp', 'replica_writer.cpp', 'replicas.cpp', 'mailbox_remains.cpp', 'unwritten_group.cpp', 'message_outlines.cpp',
  'shared_bodies.cpp', 'unread_mailbox.cpp',
  'renumbering.cpp', 'backup_pieces.cpp', 'merged_store.cpp', 'restored_streams.cpp',
  'damage_remedy.cpp', 'page_check.cpp', 'page_layout.cpp', 'replica_scrub.cpp', 'store_rebuild.cpp',
  'crash_record.cpp', 'fatal_signals.cpp',
  include_directories: root_inc, dependencies: [mailbox_dep, persist_schema_dep, lmdb_dep, xxhash_dep],
  cpp_pch: core_pch)
persist_dep = declare_dependency(link_with: persist, include_directories: root_inc,
  dependencies: [mailbox_dep, lmdb_dep])

persist_headers = files('access_table.hpp', 'actor_records.hpp', 'actor_tables.hpp', 'archive.hpp', 'backup.hpp', 'bin_table.hpp', 'commit_log.hpp', 'commit_request.hpp',
  'commit_writer.hpp', 'damage_guard.hpp', 'definitions.hpp', 'directory_lock.hpp', 'environment.hpp',
  'file_system.hpp', 'flat_message.hpp', 'kept_clock.hpp', 'keys.hpp', 'lock_file.hpp', 'message_record.hpp',
  'pages_ahead.hpp', 'past_deliveries_table.hpp', 'pending_erasures.hpp', 'read_ahead.hpp', 'receipt_table.hpp', 'recent_changes.hpp', 'record.hpp', 'recovered_store.hpp',
  'recovery.hpp', 'seen_table.hpp', 'store.hpp', 'store_copy.hpp', 'store_file.hpp', 'store_room.hpp', 'store_tables.hpp',
  'transaction.hpp', 'tree_events.hpp', 'trial_read.hpp', 'verify.hpp', 'compaction.hpp', 'group_change.hpp', 'replicas.hpp',
  'backup_gate.hpp', 'decoded_change.hpp', 'replica_copy.hpp', 'replica_tables.hpp', 'replica_transaction.hpp', 'replica_view.hpp',
  'replica_writer.hpp', 'unwritten_group.hpp', 'message_outlines.hpp', 'shared_bodies.hpp', 'unread_mailbox.hpp',
  'backup_pieces.hpp', 'merged_store.hpp', 'restored_streams.hpp',
  'damage_remedy.hpp', 'page_check.hpp', 'page_layout.hpp', 'replica_scrub.hpp', 'store_rebuild.hpp', 'crash_record.hpp', 'fatal_signals.hpp')
