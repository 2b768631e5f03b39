# The pure core: envelope, mailbox, topology. No I/O, no clock, no threads, no CAF.
envelope_capnp = custom_target('envelope.capnp', input: 'envelope.capnp',
  output: ['envelope.capnp.c++', 'envelope.capnp.h'], command: capnp_cpp)
mailbox_schema = static_library('mailbox_schema', envelope_capnp, include_directories: root_inc,
  dependencies: capnp_dep, override_options: warnings_off, cpp_args: '-w')
mailbox_schema_dep = declare_dependency(link_with: mailbox_schema, sources: envelope_capnp[1],
  include_directories: root_inc, dependencies: capnp_dep)

# Its models run a hundred thousand histories, also in a build with AddressSanitizer, which is not optimized otherwise.
mailbox = static_library('mailbox',
  'addressed_message.cpp', 'balance.cpp', 'binding_arguments.cpp', 'binding_choice.cpp', 'carbon_copies.cpp', 'closest_word.cpp',
  'consumer_arguments.cpp', 'consumer_order.cpp', 'cron_schedule.cpp', 'dead_letter.cpp', 'deduplication.cpp', 'delayed.cpp',
  'delivered_properties.cpp', 'envelope.cpp', 'erlang_term.cpp', 'exchange_arguments.cpp', 'exchange_type.cpp',
  'expiration.cpp', 'field_table.cpp', 'headers_index.cpp', 'journal_feed.cpp', 'mailbox.cpp', 'mailbox_aside.cpp',
  'mailbox_dispatch.cpp', 'mailbox_effects.cpp', 'mailbox_holders.cpp', 'mailbox_journal.cpp', 'mailbox_memory.cpp',
  'mailbox_repair.cpp', 'mailbox_rules.cpp', 'properties.cpp', 'queue_arguments.cpp', 'readable_text.cpp', 'recent_history.cpp',
  'recovered_mailbox.cpp', 'result.cpp', 'saved_text.cpp', 'sequence_set.cpp', 'stream_arguments.cpp', 'stream_log.cpp',
  'stream_segments.cpp', 'topic_patterns.cpp', 'topology.cpp', 'topology_checks.cpp', 'topology_routing.cpp',
  'trace_book.cpp', 'counted_publishes.cpp', 'mailbox_replicated.cpp',
  include_directories: root_inc, dependencies: [boost_dep, mailbox_schema_dep, xxhash_dep],
  override_options: get_option('sanitize') == 'address' ? ['optimization=1'] : [], cpp_pch: core_pch)
mailbox_dep = declare_dependency(link_with: mailbox, include_directories: root_inc,
  dependencies: [boost_dep, mailbox_schema_dep])

mailbox_headers = files(
  'addressed_message.hpp', 'arrival_times.hpp', 'balance.hpp', 'bin_entry.hpp', 'binding_arguments.hpp', 'binding_choice.hpp', 'carbon_copies.hpp', 'consumer_arguments.hpp',
  'consumer_order.hpp', 'dead_letter.hpp', 'deduplication.hpp', 'delayed.hpp', 'delivered_properties.hpp', 'duration_counts.hpp',
  'envelope.hpp', 'erlang_term.hpp', 'exchange_arguments.hpp', 'exchange_figures.hpp', 'exchange_type.hpp', 'expiration.hpp',
  'field_table.hpp', 'headers_index.hpp', 'ids.hpp', 'journal_feed.hpp', 'mailbox.hpp', 'mailbox_commands.hpp',
  'mailbox_effects.hpp', 'mailbox_rules.hpp', 'past_deliveries.hpp', 'persistent_map.hpp', 'properties.hpp',
  'queue_arguments.hpp', 'random.hpp', 'recent_change.hpp', 'recent_chunks.hpp', 'recent_history.hpp', 'recovered_mailbox.hpp', 'refusal.hpp', 'result.hpp', 'ring.hpp',
  'seen_message.hpp', 'sequence_set.hpp', 'shared_value.hpp', 'stream_arguments.hpp', 'stream_gap.hpp', 'stream_log.hpp', 'stream_segments.hpp', 'topic_patterns.hpp',
  'topology.hpp', 'trace_book.hpp', 'counted_publishes.hpp')
