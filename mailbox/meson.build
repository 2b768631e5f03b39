# The pure core: messages, queues, routing and streams. No I/O, no clock, no threads, no CAF.
envelope_capnp = custom_target('envelope.capnp', input: 'envelope.capnp',
  output: ['envelope.capnp.c++', 'envelope.capnp.h'], command: capnp_cpp)
mailbox_schema = static_library('mailbox_schema', envelope_capnp, include_directories: root_inc,
  dependencies: capnp_dep, override_options: warnings_off, cpp_args: '-w')
mailbox_schema_dep = declare_dependency(link_with: mailbox_schema, sources: envelope_capnp[1],
  include_directories: root_inc, dependencies: capnp_dep)

compression_deps = []
foreach name : ['zlib', 'snappy', 'liblz4', 'libzstd']
  compression_deps += dependency(name, include_type: 'system')
endforeach
kafka_sources = [
  'kafka/compaction.cpp', 'kafka/compression.cpp', 'kafka/crc32c.cpp', 'kafka/group_membership.cpp', 'kafka/group_offsets.cpp',
  'kafka/group_payloads.cpp', 'kafka/group_records.cpp', 'kafka/group_table.cpp', 'kafka/log_change.cpp',
  'kafka/partition_log.cpp', 'kafka/producer_state.cpp', 'kafka/record_batch.cpp', 'kafka/record_message.cpp',
  'kafka/topic_defaults.cpp', 'kafka/topic_encryption.cpp', 'kafka/unknown_producers.cpp']

# Its models run a hundred thousand histories, also in a build with AddressSanitizer, which is not optimized otherwise.
mailbox = static_library('mailbox',
  'message/addressed_message.cpp', 'message/carbon_copies.cpp', 'message/delivered_properties.cpp', 'message/envelope.cpp',
  'message/erlang_term.cpp', 'message/expiration.cpp', 'message/field_table.cpp', 'message/properties.cpp',
  'message/reply_address.cpp', 'message/selector.cpp', 'message/selector_syntax.cpp',
  'queue/balance.cpp', 'queue/consumer_order.cpp', 'queue/counted_publishes.cpp', 'queue/dead_letter.cpp',
  'queue/kept_letter.cpp',
  'queue/load_series.cpp', 'queue/load_table.cpp',
  'queue/deduplication.cpp', 'queue/journal_feed.cpp', 'queue/mailbox.cpp', 'queue/mailbox_aside.cpp',
  'queue/mailbox_dispatch.cpp', 'queue/mailbox_effects.cpp', 'queue/mailbox_holders.cpp', 'queue/mailbox_journal.cpp',
  'queue/mailbox_memory.cpp', 'queue/mailbox_repair.cpp', 'queue/mailbox_replicated.cpp', 'queue/mailbox_rules.cpp',
  'queue/recovered_mailbox.cpp', 'queue/sequence_set.cpp', 'queue/stream_segments.cpp', 'queue/browser.cpp', 'queue/mailbox_selection.cpp',
  'routing/binding_arguments.cpp', 'routing/binding_choice.cpp', 'routing/consumer_arguments.cpp', 'routing/delayed.cpp',
  'routing/exchange_arguments.cpp', 'routing/exchange_type.cpp', 'routing/headers_index.cpp', 'routing/queue_arguments.cpp',
  'routing/recent_history.cpp', 'routing/stream_arguments.cpp', 'routing/topic_patterns.cpp', 'routing/topology.cpp',
  'routing/topology_checks.cpp', 'routing/topology_routing.cpp', 'routing/trace_buffer.cpp', 'routing/federation.cpp',
  'stream/stream_log.cpp',
  'message/calling_user.cpp', 'message/link_parcel.cpp', 'queue/parcel_record.cpp', 'queue/reserved_parcels.cpp',
  'routing/topic_arguments.cpp', 'routing/topic_config.cpp', 'routing/topics.cpp', 'routing/topology_topics.cpp',
  kafka_sources, 'queue/mailbox_modified.cpp',
  'message/amqp10_fields.cpp', 'message/amqp10_sections.cpp', 'message/amqp10_value.cpp', 'message/amqp10_writer.cpp',
  'message/amqp10_annotations.cpp', 'message/selector_subject.cpp',
  'message/encrypted_envelope.cpp', 'queue/encrypted_annotations.cpp',
  'routing/key_prefix.cpp', 'routing/id_pattern.cpp', 'message/subscribed_message.cpp',
  'message/sender_stamp.cpp', 'queue/refused_sends.cpp',
  'kafka/aborted_ranges.cpp', 'kafka/participant_table.cpp',
  'queue/mailbox_transactions.cpp', 'queue/transaction_records.cpp',
  'kafka/coordinator_state.cpp', 'kafka/group_participant.cpp', 'kafka/pending_offsets.cpp', 'kafka/step_queue.cpp',
  'kafka/transaction_messages.cpp', 'kafka/transaction_records.cpp', 'kafka/transaction_table.cpp',
  'kafka/transactional_producer.cpp', 'kafka/transaction_steps.cpp',
  include_directories: root_inc, dependencies: [base_dep, mailbox_schema_dep, xxhash_dep, compression_deps],
  override_options: hot_code + (get_option('sanitize') == 'address' ? ['optimization=1'] : []), cpp_pch: core_pch)
mailbox_dep = declare_dependency(link_with: mailbox, include_directories: root_inc,
  dependencies: [base_dep, mailbox_schema_dep, compression_deps])
