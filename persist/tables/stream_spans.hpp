// The table `stream_spans` sums up the messages of streams, so that a start, a new leader and a copy need not
// read them. A span covers consecutive sequences with about 1 MiB of messages. docs/internals/store.md has
// the format.
//
// Invariants
//   1. Every sequence of a span has a stored message whose erasure is not pending.
//   2. The spans of a stream do not overlap.
//   3. Any span may be missing, and a damaged one counts as missing. Readers then use the messages themselves.
//
// Threads   those of the transactions.
#pragma once

#include "mailbox/queue/recovered_mailbox.hpp"
#include "persist/tables/pending_erasures.hpp"

#include <functional>
#include <optional>
#include <span>
#include <vector>

namespace posthorn {

using stream_span = stream_segment;

// A smaller stream is counted message by message, because its segments may be much smaller than a span.
inline constexpr std::uint64_t spanned_stream_size_min = std::uint64_t{16} << 20U;
// Skipping fewer bytes than this costs more than reading or copying them.
inline constexpr std::uint64_t skipped_size_min = std::uint64_t{64} << 10U;

// Returns false also if the definition is missing or cannot be read.
[[nodiscard]] bool is_stored_stream(MDB_txn* txn, const store_tables& tables, mailbox_id mailbox);

// Returns nullopt if the record is damaged.
[[nodiscard]] std::optional<stream_span> stream_span_in(const cursor::item& item);
// Visits the spans that end at `from` or later, until `visit` returns false.
[[nodiscard]] result<void> each_stream_span(MDB_txn* txn, table_id table, mailbox_id stream, sequence from,
                                            const std::function<bool(const stream_span&)>& visit);
// Returns the spans up to that sequence that are counted in place of their messages.
[[nodiscard]] result<std::vector<stream_span>> spans_to_count(MDB_txn* txn, table_id table, mailbox_id stream,
                                                              sequence up_to);
// Adds to the segments, the count and the sequences. A stream uses nothing else that is counted.
void count_span(const stream_span& span, recovered_mailbox& into);

// Adds the next message to the last span, or begins a new one.
void add_to_spans(std::vector<stream_span>& spans, sequence at, std::uint64_t size, std::int64_t came_at);
// Leaves out those that overlap a stored span.
[[nodiscard]] result<void> put_stream_spans(write_transaction& txn, table_id table, mailbox_id stream,
                                            std::span<const stream_span> spans);
// Erases every span that overlaps the range.
[[nodiscard]] result<void> erase_stream_spans(write_transaction& txn, table_id table, mailbox_id mailbox,
                                              sequence_range range);

// Adds the messages that a transaction stores to their spans, and ignores those that are not in a stream.
class span_writer {
public:
  span_writer(write_transaction& txn, const store_tables& tables, const pending_erasures& erasures) noexcept
      : txn_{txn}, tables_{tables}, erasures_{erasures} {}

  // A stream's message has the time of its arrival where other messages have their expiry.
  result<void> add(mailbox_id mailbox, sequence at, std::uint64_t size, std::int64_t expires_at) {
    return expires_at == 0 ? result<void>{} : add_timed(mailbox, {at, at, 1, size, expires_at, expires_at});
  }
  // Call this after the last message, and before anything is erased.
  result<void> flush();

private:
  result<void> add_timed(mailbox_id mailbox, const stream_span& message);
  result<void> open_span(const stream_span& message);

  write_transaction& txn_;
  const store_tables& tables_;
  const pending_erasures& erasures_;
  mailbox_id mailbox_{};
  bool is_stream_ = false;
  std::optional<stream_span> open_;  // is not in the table
  sequence next_stored_{};           // the span after `open_` begins here
};

}  // namespace posthorn
