#include "persist/tables/stream_spans.hpp"

#include "mailbox/routing/queue_arguments.hpp"
#include "persist/lmdb/record.hpp"
#include "persist/tables/definitions.hpp"
#include "persist/tables/replica_tables.hpp"

#include <algorithm>
#include <string>
#include <utility>

namespace posthorn {

namespace {

constexpr std::uint64_t full_span_size = std::uint64_t{1} << 20U;
constexpr std::size_t span_record_size = 32;

bool extend_span(stream_span& span, const stream_span& message) noexcept {
  if (span.size >= full_span_size || message.first.value != span.last.value + 1) return false;
  span.last = message.last;
  span.count += message.count;
  span.size += message.size;
  span.last_time = std::max(span.last_time, message.last_time);
  return true;
}

bool is_span_key_of(std::span<const std::byte> key, mailbox_id mailbox) noexcept {
  return key.size() == message_key::size && message_key::mailbox_of(key) == mailbox;
}

result<void> put_span(write_transaction& txn, table_id table, mailbox_id stream, const stream_span& span) {
  std::string content;
  big_endian::append(content, span.first.value);
  big_endian::append(content, span.size);
  big_endian::append(content, static_cast<std::uint64_t>(span.first_time));
  big_endian::append(content, static_cast<std::uint64_t>(span.last_time));
  return put_replica_record(txn, table, as_text(message_key{stream, span.last}), content);
}

}  // namespace

bool is_stored_stream(MDB_txn* txn, const store_tables& tables, mailbox_id mailbox) {
  const auto found = find(txn, tables.queues, id_key{mailbox.value});
  // The search spares most queues the decoding.
  if (!found || !*found || as_text(**found).find("stream") == std::string_view::npos) return false;
  const auto stored = read_plain_record(**found, seed_of(mailbox.value));
  if (!stored) return false;
  const auto queue = decode_queue(*stored);
  return queue && declares_stream(queue->second.arguments) &&
         stream_role_of(queue->second.arguments) == stream_role::plain;
}

std::optional<stream_span> stream_span_in(const cursor::item& item) {
  const auto content = read_plain_record(item.value, seed_of_key(item.key));
  if (!content || content->size() != span_record_size || item.key.size() != message_key::size)
    return std::nullopt;
  const auto field = [&content](std::size_t index) { return id_key::read(content->subspan(8 * index)); };
  const sequence first{field(0)}, last = message_key::sequence_of(item.key);
  if (first == sequence{} || last < first || last >= sequence_end) return std::nullopt;
  return stream_span{first,
                     last,
                     last.value - first.value + 1,
                     field(1),
                     static_cast<std::int64_t>(field(2)),
                     static_cast<std::int64_t>(field(3))};
}

result<void> each_stream_span(MDB_txn* txn, table_id table, mailbox_id stream, sequence from,
                              const std::function<bool(const stream_span&)>& visit) {
  auto c = cursor::open(txn, table);
  if (!c) return c.error();
  auto item = c->seek(message_key{stream, from});
  for (; item && *item && is_span_key_of((*item)->key, stream); item = c->next()) {
    if (const auto span = stream_span_in(**item); span && !visit(*span)) break;
  }
  if (!item) return item.error();
  return {};
}

result<std::vector<stream_span>> spans_to_count(MDB_txn* txn, table_id table, mailbox_id stream,
                                                sequence up_to) {
  std::vector<stream_span> out;
  std::uint64_t size = 0;
  const auto read = each_stream_span(txn, table, stream, {}, [&](const stream_span& span) {
    if (up_to < span.last) return false;
    size += span.size;
    const bool follows = !out.empty() && out.back().last.value + 1 == span.first.value;
    if (follows || span.size >= skipped_size_min) out.push_back(span);
    return true;
  });
  if (!read) return read.error();
  if (size < spanned_stream_size_min) out.clear();
  return out;
}

void count_span(const stream_span& span, recovered_mailbox& into) {
  expects(into.last < span.first, "a stream is counted in order");
  if (into.count == 0) into.first = span.first;
  into.last = span.last;
  into.count += span.count;
  into.segments->add(span);
}

void add_to_spans(std::vector<stream_span>& spans, sequence at, std::uint64_t size, std::int64_t came_at) {
  const stream_span message{at, at, 1, size, came_at, came_at};
  if (spans.empty() || !extend_span(spans.back(), message)) spans.push_back(message);
}

result<void> put_stream_spans(write_transaction& txn, table_id table, mailbox_id stream,
                              std::span<const stream_span> spans) {
  for (const auto& span : spans) {
    bool overlaps = false;
    auto done = each_stream_span(txn.handle(), table, stream, span.first, [&](const stream_span& next) {
      overlaps = next.first <= span.last;
      return false;
    });
    if (done && !overlaps) done = put_span(txn, table, stream, span);
    if (!done) return done;
  }
  return {};
}

result<void> erase_stream_spans(write_transaction& txn, table_id table, mailbox_id mailbox,
                                sequence_range range) {
  if (range.last < range.first) return {};
  auto c = cursor::open(txn.handle(), table);
  if (!c) return c.error();
  auto item = c->seek(message_key{mailbox, range.first});
  for (; item && *item && is_span_key_of((*item)->key, mailbox); item = c->next()) {
    if (const auto span = stream_span_in(**item); span && range.last < span->first) break;
    if (auto r = c->erase(); !r) return r;
  }
  if (!item) return item.error();
  return {};
}

result<void> span_writer::flush() {
  const auto span = std::exchange(open_, std::nullopt);
  return span ? put_span(txn_, tables_.stream_spans, mailbox_, *span) : result<void>{};
}

result<void> span_writer::add_timed(mailbox_id mailbox, const stream_span& message) {
  if (mailbox != mailbox_) {
    if (auto r = flush(); !r) return r;
    mailbox_ = mailbox;
    is_stream_ = is_stored_stream(txn_.handle(), tables_, mailbox);
  }
  if (!is_stream_ || message.first == sequence{} || erasures_.covers(mailbox, message.first)) return {};
  if (open_ && message.first < next_stored_ && extend_span(*open_, message)) return {};
  if (auto r = flush(); !r) return r;
  return open_span(message);
}

result<void> span_writer::open_span(const stream_span& message) {
  const sequence before{message.first.value - 1};
  std::optional<stream_span> previous;
  next_stored_ = sequence_end;
  auto read =
      each_stream_span(txn_.handle(), tables_.stream_spans, mailbox_, before, [&](const stream_span& span) {
        if (span.last != before) {
          next_stored_ = span.first;
          return false;
        }
        previous = span;
        return true;
      });
  // A replayed message is in a span already.
  if (!read || next_stored_ <= message.first) return read;
  const bool continues = previous && extend_span(*previous, message);
  open_ = continues ? *previous : message;
  return continues ? txn_.erase(tables_.stream_spans, message_key{mailbox_, before}) : result<void>{};
}

}  // namespace posthorn
