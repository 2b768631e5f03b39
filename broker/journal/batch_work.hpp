// These functions say how much work a batch is in a commit (commit_share.hpp), and how much larger it makes the file.
//
// Threads   pure functions.
#pragma once

#include "broker/journal/commit_share.hpp"
#include "broker/messages.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "persist/tables/commit_request.hpp"
#include "persist/tables/message_record.hpp"

#include <cstddef>
#include <cstdint>

namespace posthorn {

// How much the store may grow for a definition, an event or a user. For a message, see `growth_of`.
inline constexpr std::uint64_t growth_of_record = 4096;

[[nodiscard]] std::size_t work_of(const write_batch& b) noexcept;
// The bytes that it appends to segment files. They are part of its work.
[[nodiscard]] std::size_t segment_growth_of(const write_batch& b) noexcept;

// visit(mailbox, sequence, envelope) for each message that a batch writes, always in the same order.
template <class Visit>
void each_message(const write_batch& b, Visit visit) {
  for (const auto& a : b.batch.appends) visit(b.mailbox, a.at, *a.message);
  if (!b.with) return;
  for (const auto& t : b.with->writes.transfers) visit(t.to, t.at, *t.message);
}

// Large messages are stored in parts of one page each. One commit writes up to this many parts.
inline constexpr std::size_t parts_at_once = commit_share::work_max / (4096 + commit_share::record_work);
[[nodiscard]] std::size_t part_count_of(const write_batch& b) noexcept;

// Appends a write for each erasure that the batch makes in another mailbox.
inline void add_foreign_erasures(const write_batch& batch, std::vector<mailbox_write>& to) {
  if (!batch.with) return;
  for (auto& one : batch.with->erasures)
    to.push_back({.mailbox = one.mailbox, .batch = &one.batch, .joins_previous = true});
}

}  // namespace posthorn
