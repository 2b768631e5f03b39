#include "persist/store/unread_mailbox.hpp"

#include "mailbox/message/encrypted_envelope.hpp"
#include "mailbox/queue/encrypted_annotations.hpp"
#include "persist/lmdb/keys.hpp"
#include "persist/store.hpp"
#include "persist/tables/message_record.hpp"
#include "persist/tables/replica_tables.hpp"
#include "persist/tables/stream_spans.hpp"

#include <algorithm>
#include <iterator>
#include <memory>
#include <string>

namespace posthorn {

namespace {

// A slice takes about two milliseconds in memory, and a queue that a client waits for has its turn after it.
constexpr std::size_t slice_records_max = 4096;

void count_unread(unread_mailbox& into, sequence at, const message_record& m) {
  into.found.count_message(at, *m.message, m.expires_at);
  if (into.found.segments)
    add_to_spans(into.missing_spans, at, clear_size_of(m.message->bytes()), m.expires_at);
  if (!into.found.deliveries) return;
  const auto& all = into.found.deliveries->returned;
  const auto its =
      std::partition_point(all.begin(), all.end(), [at](const auto& one) { return one.at < at; });
  if (its != all.end() && its->at == at) into.returned.push_back(*its);
}

// Counts the spans that follow each other from this message on, and returns the sequence after them.
sequence count_spans_from(unread_mailbox& what, sequence at) {
  for (; !what.spans.empty() && what.spans.back().first <= at; what.spans.pop_back()) {
    count_span(what.spans.back(), what.found);
    at = std::max(at, sequence{what.found.last.value + 1});
  }
  return at;
}

// The record of the last stop is true until the first delivery, so it gives way to the notes that a crash would leave.
result<void> end_reading(unread_mailbox& what, journal_batch& clearing, const key_ring& keys) {
  what.is_read = true;
  if (what.found.segments && what.found.segments->size() < spanned_stream_size_min)
    what.missing_spans.clear();
  what.found.is_unread = false;
  what.found.used = std::max(what.found.used, what.last);
  if (!what.found.deliveries) return {};
  auto known = std::make_shared<past_deliveries>(*what.found.deliveries);
  auto there = what.returned.begin();
  for (const auto& one : known->returned) {
    const bool is_there = there != what.returned.end() && there->at == one.at;
    clearing.counts.push_back(is_there ? *there++ : past_deliveries::returned_message{one.at});
  }
  clearing.deliveries = std::make_shared<past_deliveries>(past_deliveries{{}, {}, true});
  known->returned = std::exchange(what.returned, {});
  what.found.deliveries = known;
  return decrypt_annotations(known->returned, keys);
}

}  // namespace

result<sequence> store::last_stored(mailbox_id mailbox) const {
  const auto txn = read_transaction::begin(environment_.get());
  if (!txn) return txn.error();
  return replica_tables{txn->handle(), tables_}.last_message(mailbox);
}

result<void> store::add_stream_spans(mailbox_id stream, std::span<const stream_segment> spans) {
  constexpr std::uint64_t growth_per_span = 160;
  if (!has_room_for(spans.size() * growth_per_span)) return overloaded("the disk is nearly full");
  return write([&](write_transaction& txn) -> result<void> {
    if (!is_stored_stream(txn.handle(), tables_, stream)) return {};
    return put_stream_spans(txn, tables_.stream_spans, stream, spans);
  });
}

result<journal_batch> store::read_on(unread_mailbox& what) const {
  const auto txn = read_transaction::begin(environment_.get());
  if (!txn) return txn.error();
  const auto ranges = erasures_.of_mailbox(*txn, what.id);
  if (!ranges) return ranges.error();
  sequence_set erased;
  for (const auto& range : *ranges) erased.add({range.first, std::min(range.last, sequence_end)});
  auto c = cursor::open(txn->handle(), tables_.messages);
  if (!c) return c.error();
  if (what.found.segments && what.next == sequence{}) {
    const auto spans = spans_to_count(txn->handle(), tables_.stream_spans, what.id, what.last);
    if (!spans) return spans.error();
    what.spans.assign(spans->rbegin(), spans->rend());
  }
  journal_batch clearing;
  bool clears_previous = false;
  auto item = c->seek(message_key{what.id, what.next});
  for (std::size_t records = 0; item && *item;) {
    const auto key = (*item)->key;
    if (key.size() != message_key::size && key.size() != part_key::size)
      return corrupted("a message's key has an invalid size");
    const auto at = message_key::sequence_of(key);
    if (message_key::mailbox_of(key) != what.id || what.last < at) break;
    what.next = at;
    if (records >= slice_records_max) return clearing;
    ++records;
    if (const auto kept = erased.first_outside(at); kept != at) {
      item = c->seek(message_key{what.id, kept});
      continue;
    }
    if (const auto after = count_spans_from(what, at); after != at) {
      clears_previous = false;
      item = c->seek(message_key{what.id, after});
      continue;
    }
    // Parts without a record in front of them belong to a message that was never finished.
    const bool is_finished = key.size() == message_key::size;
    const auto message = is_finished ? read_decrypted_message(*c, **item, keys()) : message_record{};
    if (!message) return corrupted_by("message " + std::to_string(at.value) + ": ", message.error());
    const bool clears = !is_finished || message->transient;
    if (!clears) {
      count_unread(what, at, *message);
    } else if (clears_previous) {
      clearing.erasures.back().last = at;
    } else {
      clearing.erasures.push_back({at, at});
    }
    clears_previous = clears;
    if (is_finished) records += message->message->bytes().size() / 4096;
    item = is_finished ? c->next() : c->seek(part_key{what.id, at, UINT32_MAX});
  }
  if (!item) return item.error();
  if (auto r = end_reading(what, clearing, keys()); !r) return r.error();
  return clearing;
}

}  // namespace posthorn
