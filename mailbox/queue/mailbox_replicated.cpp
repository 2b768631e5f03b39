// The part of a mailbox that only a replicated one needs: it goes on where another node's has stopped, and hands out only what
// is committed.
#include "mailbox/queue/mailbox.hpp"

#include "mailbox/queue/deduplication.hpp"

#include <algorithm>

namespace posthorn {

void mailbox::replicate(bool may_end_node) {
  if (!book_) book_ = std::make_unique<rule_book>();
  is_replicated_ = true;
  doubtful_up_to_ = {next_.value - 1};
  if (!may_end_node) book_->suspects = 0;
}

void mailbox::claim(consumer_id id, std::span<const sequence_range> which, const store_reader& read,
                    std::int64_t now) {
  sequence_set wanted;
  for (const auto& range : which) {
    if (range.first < next_) wanted.add({range.first, std::min(range.last, {next_.value - 1})});
  }
  std::vector<loaded_message> page;
  std::size_t size = 0;
  for (auto rest : wanted.ranges()) {
    while (rest.first <= rest.last) {
      auto found = read({rest, load_request::count_most, load_request::size_most, true});
      if (found.empty()) break;
      rest.first = {found.back().at.value + 1};
      for (auto& m : found) {
        size += m.message->footprint();
        page.push_back(std::move(m));
      }
      if (size < load_request::size_most) continue;
      claim({.id = id}, page, now);
      page.clear();
      size = 0;
    }
  }
  if (!page.empty()) claim({.id = id}, page, now);
}

sequence mailbox::first_unwritten() const noexcept {
  if (!sent_.empty()) return sent_.front().at;
  return unsent_.empty() ? sequence_end : unsent_.front().at;
}

bool mailbox::only_erases(std::uint64_t count_max) const noexcept {
  if (erasures_.empty() || erasures_.size() > count_max || unsent_.size() != elided_) return false;
  if (book_->moves || !book_->counts_changed.empty()) return false;
  std::uint64_t count = 0;
  for (const auto& range : erasures_) count += range.last.value - range.first.value + 1;
  return count <= count_max;
}

std::vector<settlement> mailbox::settled_by_batch() const {
  effects out;
  for (const auto& s : sent_) out.settle(s.from, s.number);
  for (const auto& m : book_->moved_under_way) out.settle(m.by, m.number);
  if (book_->kept && !sent_.empty()) book_->kept->tell_waiting(sent_.back().at, out);
  return std::move(out.settlements);
}

// A level whose first message is not committed holds up no other level.
bool mailbox::waits_to_be_written(const lane& its) const noexcept {
  if (!its.head.empty()) return waits_to_be_written(its.head.front());
  return its.hole.count == 0 && waits_to_be_written(its.tail.front());
}

// Consumers would have so many of the ready messages by now if these did not wait for their commit.
std::uint64_t mailbox::promised_count() const noexcept {
  return consumer_capacity(std::min<std::uint64_t>(ready_count(), sent_.size() + unsent_.size() - elided_));
}

// Returns the number of messages that the consumers could take now, up to `most`.
std::uint64_t mailbox::consumer_capacity(std::uint64_t most) const noexcept {
  const auto active = active_consumer();
  std::uint64_t room = 0;
  for (const auto& [id, h] : holders_) {
    if (!able(*h) || (active && id != *active)) continue;
    const auto own = std::min<std::uint64_t>(h->spec.prefetch == 0 ? most : h->spec.prefetch - h->held_count,
                                             h->spec.messages_left());
    room += h->group != nullptr ? std::min(own, h->group->room) : own;
    if (room >= most) return most;
  }
  return room;
}

}  // namespace posthorn
