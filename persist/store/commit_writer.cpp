#include "persist/store/commit_writer.hpp"

#include "mailbox/message/encrypted_envelope.hpp"
#include "persist/lmdb/keys.hpp"
#include "persist/lmdb/record.hpp"
#include "persist/segments/topic_mailboxes.hpp"
#include "persist/tables/definitions.hpp"
#include "persist/tables/message_record.hpp"
#include "persist/tables/replica_tables.hpp"
#include "persist/tables/stream_spans.hpp"

#include <algorithm>
#include <variant>
#include <vector>

namespace posthorn {

namespace {

// Returns how many of these messages fit into a page, if that is the same small number for all; otherwise 0.
std::size_t common_count_per_page(const auto& appends) noexcept {
  constexpr std::size_t page_space = 4080, lmdb_entry_size = 10, count_max = 6;
  const auto count_of = [](const auto& one) -> std::size_t {
    if (one.message->is_fanned_out()) return 0;
    return page_space / (lmdb_entry_size + message_key::size + record::header_size +
                         (one.expires_at != 0 ? sizeof one.expires_at : 0) + one.message->bytes().size());
  };
  const auto count = appends.size() > 2 * count_max ? count_of(appends.front()) : 0;
  if (count < 2 || count > count_max) return 0;
  return std::ranges::all_of(appends, [&](const auto& one) { return count_of(one) == count; }) ? count : 0;
}

// With ascending keys, LMDB leaves space for one more record in each page. So one message per page is written in a
// second pass. A page then holds three messages of 1 KiB instead of two. MDB_APPEND would help only the last mailbox.
result<void> put_densely(cursor& messages, const mailbox_write& write, const auto& appends) {
  const auto stride = common_count_per_page(appends);
  for (const bool is_second_pass : {false, true}) {
    if (is_second_pass && stride == 0) break;
    for (std::size_t index = 0; index < appends.size(); ++index) {
      if (stride != 0 && (index % stride == 1) != is_second_pass) continue;
      const auto& a = appends[index];
      auto mailbox = write.mailbox;
      if constexpr (requires { a.to; }) mailbox = a.to;
      if (auto r = put_message(messages, mailbox, a.at, {a.transient, a.expires_at, a.message},
                               write.parts_are_there);
          !r)
        return r;
    }
  }
  return {};
}

result<void> put_spans_of(span_writer spans, const mailbox_write& write) {
  if (write.batch != nullptr && !write.without_appends) {
    for (const auto& a : write.batch->appends) {
      if (a.transient) continue;
      if (auto r = spans.add(write.mailbox, a.at, clear_size_of(a.message->bytes()), a.expires_at); !r)
        return r;
    }
  }
  if (write.with != nullptr) {
    for (const auto& t : write.with->transfers) {
      if (auto r = spans.add(t.to, t.at, clear_size_of(t.message->bytes()), t.expires_at); !r) return r;
    }
  }
  return spans.flush();
}

}  // namespace

result<void> commit_writer::write(const commit_request& request) {
  for (const auto& t : request.topologies) {
    if (auto r = write_topology(t); !r) return r;
  }
  if (auto r = tables_.access.write(txn_, request.access); !r) return r;
  reached("commit.topology_written");
  if (auto r = write_parts(request.parts); !r) return r;
  if (auto r = write_messages(request.mailboxes); !r) return r;
  reached("commit.messages_written");
  if (auto r = write_actors(request.mailboxes); !r) return r;
  reached("commit.actors_written");
  if (auto r = write_partitions(request.mailboxes); !r) return r;
  if (auto r = write_erasures(request.mailboxes); !r) return r;
  if (auto r = tables_.events.write(txn_, request.events); !r) return r;
  reached("commit.all_written");
  return {};
}

// --- definitions ------------------------------------------------------------------------------------------------

result<void> commit_writer::write_topology(const topology_write& write) {
  erased_later_ = write.erased_later;
  for (const auto& change : write.changes) {
    const auto written = std::visit([&](const auto& c) { return write_change(write.vhost, c); }, change);
    if (!written) return written;
  }
  return {};
}

result<void> commit_writer::put_definition(table_id table, std::span<const std::byte> key, std::uint64_t id,
                                           std::span<const std::byte> bytes) {
  std::vector<std::byte> value(record::header_size + bytes.size());
  write_record(value, {0, bytes}, seed_of(id));
  return txn_.put(table, key, value);
}

result<void> commit_writer::write_change(const std::string& vhost, const exchange_added& change) {
  const auto& exchange = change.exchange;
  if (!exchange.durable) return {};
  if (exchange.group != group_id{}) {
    if (auto r = put_group_index(txn_, tables_, {}, 0); !r) return r;
  }
  return put_definition(tables_.exchanges, as_key(name_key(vhost, exchange.name)), 0,
                        encode(vhost, exchange));
}

result<void> commit_writer::write_change(const std::string& vhost, const exchange_removed& change) {
  const auto& exchange = change.exchange;
  if (exchange.durable) {
    if (auto r = txn_.erase(tables_.exchanges, as_key(name_key(vhost, exchange.name))); !r) return r;
  }
  if (exchange.id.value == 0) return {};  // it keeps nothing in the store
  if (auto r = tables_.receipts.erase(txn_, exchange.id); !r) return r;
  erasures_.add_exchange(exchange.id);
  const auto standing = replica_tables{txn_.handle(), tables_}.standing(exchange.id);
  if (!standing) return standing.error();
  // Only its group's log erases a replica.
  if (standing->group != group_id{}) return {};
  return erase_removed(exchange.id);
}

result<void> commit_writer::write_change(const std::string& vhost, const queue_added& change) {
  const auto& queue = *change.queue;
  if (!queue.durable) return {};
  if (queue.group != group_id{}) {
    if (auto r = put_group_index(txn_, tables_, {}, 0); !r) return r;
  }
  expects(queue.id != mailbox_id{}, "a stored queue has an id");
  return put_definition(tables_.queues, id_key{queue.id.value}, queue.id.value, encode(vhost, queue));
}

result<void> commit_writer::write_change(const std::string&, const queue_removed& change) {
  const auto& queue = *change.queue;
  if (queue.durable) {
    if (auto r = txn_.erase(tables_.queues, id_key{queue.id.value}); !r) return r;
  }
  if (auto r = tables_.deliveries.forget(txn_, queue.id, erased_at_once_max); !r) return r;
  if (auto r = tables_.receipts.erase(txn_, queue.id); !r) return r;
  const auto standing = replica_tables{txn_.handle(), tables_}.standing(queue.id);
  if (!standing) return standing.error();
  // Only its group's log erases a replica.
  if (standing->group != group_id{}) return {};
  if (is_topic_mailbox(queue)) removed_partitions_.push_back(queue.id);
  if (change.into_bin) return queue.durable ? tables_.bin.write(txn_, *change.into_bin) : result<void>{};
  if (auto r = tables_.bin.erase(txn_, queue.id); !r) return r;
  return erase_removed(queue.id);
}

result<void> commit_writer::erase_removed(mailbox_id mailbox) {
  if (std::binary_search(erased_later_.begin(), erased_later_.end(), mailbox)) return {};
  return erasures_.add_mailbox(txn_, mailbox);
}

result<void> commit_writer::write_change(const std::string& vhost, const binding_added& change) {
  const auto& binding = *change.binding;
  if (!binding.durable) return {};
  expects(binding.id.value != 0, "a stored binding has an id");
  return put_definition(tables_.bindings, id_key{binding.id.value}, binding.id.value, encode(vhost, binding));
}

result<void> commit_writer::write_change(const std::string&, const binding_removed& change) {
  const auto& binding = *change.binding;
  if (!binding.durable) return {};
  return txn_.erase(tables_.bindings, id_key{binding.id.value});
}

// --- messages and actors ----------------------------------------------------------------------------------------

result<void> commit_writer::write_parts(std::span<const part_write> parts) {
  if (parts.empty()) return {};
  auto c = cursor::open(txn_.handle(), tables_.messages);
  if (!c) return c.error();
  for (const auto& p : parts) {
    if (auto r = put_parts(*c, p.mailbox, p.at, *p.message, p.first, p.count); !r) return r;
  }
  reached("commit.parts_written");
  return {};
}

result<void> commit_writer::write_messages(mailbox_writes mailboxes) {
  auto c = cursor::open(txn_.handle(), tables_.messages);
  if (!c) return c.error();
  for (const auto& m : mailboxes) {
    if (m.batch != nullptr) {
      if (m.batch->deliveries) {
        if (auto r = tables_.deliveries.write(txn_, m.mailbox, *m.batch->deliveries); !r) return r;
      }
      if (auto r = tables_.deliveries.note(txn_, m.mailbox, m.batch->counts); !r) return r;
      if (auto r = m.without_appends ? result<void>{} : put_densely(*c, m, m.batch->appends); !r) return r;
    }
    if (m.with != nullptr) {
      if (auto r = put_densely(*c, m, m.with->transfers); !r) return r;
    }
    if (auto r = put_spans_of({txn_, tables_, erasures_}, m); !r) return r;
  }
  return {};
}

result<void> commit_writer::write_actors(mailbox_writes mailboxes) {
  for (const auto& m : mailboxes) {
    if (m.with == nullptr) continue;
    if (auto r = tables_.actors.write(txn_, *m.with); !r) return r;
    if (auto r = tables_.seen.write(txn_, m.with->seen); !r) return r;
    if (auto r = tables_.receipts.write(txn_, m.with->receipts); !r) return r;
    for (const auto& part : m.with->binned) {
      if (auto r = tables_.bin.write(txn_, part); !r) return r;
    }
    for (const auto entry : m.with->unbinned) {
      if (auto r = tables_.bin.erase(txn_, m.mailbox, entry); !r) return r;
    }
    for (const auto& s : m.with->states) {
      if (!s.forget) continue;
      if (auto r = tables_.deliveries.forget(txn_, s.now.mailbox, erased_at_once_max); !r) return r;
      if (auto r = erasures_.add_mailbox(txn_, s.now.mailbox); !r) return r;
      if (auto r = note_removed_actor(txn_, tables_.meta, s.now.mailbox); !r) return r;
    }
    if (m.is_removed) continue;
    for (const auto& one : m.with->records) {
      if (auto r = put_mailbox_record(txn_, tables_, one); !r) return r;
    }
  }
  return {};
}

result<void> commit_writer::write_partitions(mailbox_writes mailboxes) {
  for (const auto& m : mailboxes) {
    if (m.with == nullptr || m.is_removed) continue;
    auto checksums = m.log_checksums;
    for (const auto& log : m.with->logs) {
      if (auto r = segments_.apply(txn_, change_of(log), checksums); !r) return r;
      if (!checksums.empty()) checksums = checksums.subspan(log.appends.size());
    }
  }
  for (const auto id : std::exchange(removed_partitions_, {})) {
    if (auto r = erase_topic_state(txn_, tables_, segments_, id); !r) return r;
  }
  return {};
}

result<void> commit_writer::write_erasures(mailbox_writes mailboxes) {
  auto c = cursor::open(txn_.handle(), tables_.messages);
  if (!c) return c.error();
  for (const auto& m : mailboxes) {
    if (m.batch == nullptr) continue;
    if (auto r = tables_.deliveries.forget(txn_, m.mailbox, m.batch->counts); !r) return r;
    for (const auto& range : m.batch->erasures) {
      if (auto r = erase_range(*c, m.mailbox, range); !r) return r;
    }
  }
  return {};
}

// A message may have thousands of parts: so the number of records is limited, not only the width of the range.
result<void> commit_writer::erase_range(cursor& messages, mailbox_id mailbox, sequence_range range) {
  const bool is_wide = range.last.value - range.first.value >= wide_erasure_min;
  if (is_wide || erased_max_ == 0) return erasures_.add(txn_, mailbox, range);
  if (auto r = erase_stream_spans(txn_, tables_.stream_spans, mailbox, range); !r) return r;
  const auto erased = erase_messages(messages, mailbox, range, erased_max_);
  if (!erased) return erased.error();
  erased_max_ -= erased->count;
  if (!erased->rest) return {};
  return erasures_.add(txn_, mailbox, {*erased->rest, range.last});
}

}  // namespace posthorn
