#include "persist/store/recent_changes.hpp"

#include "mailbox/queue/sequence_set.hpp"
#include "persist/tables/message_record.hpp"

#include <algorithm>

namespace posthorn {

std::size_t recent_changes::changes::index_of(sequence at) const noexcept {
  if (messages.empty() || messages.back().at < at) return messages.size();
  std::size_t low = 0, high = messages.size() - 1;
  while (low < high) {
    const auto middle = (low + high) / 2;
    if (messages[middle].at < at) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return low;
}

void recent_changes::add(mailbox_id mailbox, const journal_batch& batch) {
  if (batch.appends.empty() && batch.erasures.empty()) return;
  auto& its = mailboxes_[mailbox];
  if (!its.empty()) --mailbox_count_;
  for (const auto& a : batch.appends) append(its, a);
  for (const auto& range : batch.erasures) erase(its, range);
  if (!its.empty()) ++mailbox_count_;
}

void recent_changes::add(const atomic_writes& turn) {
  for (const auto& sent : turn.transfers) {
    auto& its = mailboxes_[sent.to];
    if (its.empty()) ++mailbox_count_;
    append(its, {sent.at, sent.message, false, sent.expires_at});
  }
  for (const auto& one : turn.states) {
    if (one.forget) add(one.now.mailbox, {{}, {{{0}, sequence_end}}});
  }
}

// The tables copy a page for each mailbox. The reserve has space for the first thousand.
std::uint64_t recent_changes::growth() const noexcept {
  constexpr std::size_t in_reserve = 1000, page = 4096;
  return growth_ + page * (std::max(mailbox_count(), in_reserve) - in_reserve);
}

void recent_changes::append(changes& its, const journal_append& one) {
  const auto index = its.index_of(one.at);
  if (index == its.messages.size() || its.messages[index].at != one.at) {
    its.messages.insert(index, one);
  } else if (!its.messages[index].message) {
    its.messages[index] = one;
  } else {
    return;
  }
  size_ += one.message->bytes().size();
  growth_ += growth_of(*one.message);
  if (its.last_erased < one.at) return;
  // A sender reserves its sequence early. The tables erase last, so an older erasure must not cover the message.
  sequence_set erased;
  for (const auto& range : its.erasures) erased.add(range);
  erased.remove({one.at, one.at});
  its.erasures = erased.ranges();
}

void recent_changes::erase(changes& its, sequence_range range) {
  std::uint64_t here = 0;
  auto& all = its.messages;
  for (auto index = its.index_of(range.first); index < all.size() && all[index].at <= range.last; ++index) {
    const auto gone = std::move(all[index].message);
    if (!gone) continue;
    size_ -= gone->bytes().size();
    growth_ -= growth_of(*gone);
    ++here;
  }
  while (!all.empty() && !all.front().message) all.pop_front();
  if (here == range.last.value - range.first.value + 1) return;  // the tables have none of them
  its.last_erased = std::max(its.last_erased, range.last);
  if (!its.erasures.empty() && its.erasures.back().last.value + 1 == range.first.value) {
    its.erasures.back().last = range.last;
  } else {
    its.erasures.push_back(range);
  }
}

void recent_changes::clear() noexcept {
  mailboxes_.clear();
  mailbox_count_ = size_ = 0;
  growth_ = 0;
}

std::vector<std::pair<mailbox_id, journal_batch>> recent_changes::batches() const {
  std::vector<mailbox_id> ids;
  for (const auto& [mailbox, its] : mailboxes_) {
    if (!its.empty()) ids.push_back(mailbox);
  }
  std::sort(ids.begin(), ids.end());
  std::vector<std::pair<mailbox_id, journal_batch>> out;
  out.reserve(ids.size());
  for (const auto id : ids)
    out.emplace_back(id, journal_batch{messages(id, {{0}, {UINT64_MAX}}, SIZE_MAX), erasures(id)});
  return out;
}

std::vector<journal_append> recent_changes::messages(mailbox_id mailbox, sequence_range where,
                                                     std::size_t count_max) const {
  std::vector<journal_append> out;
  const auto found = mailboxes_.find(mailbox);
  if (found == mailboxes_.end()) return out;
  const auto& all = found->second.messages;
  for (auto index = found->second.index_of(where.first);
       index < all.size() && all[index].at <= where.last && out.size() < count_max; ++index) {
    if (all[index].message) out.push_back(all[index]);
  }
  return out;
}

std::vector<sequence_range> recent_changes::erasures(mailbox_id mailbox) const {
  const auto found = mailboxes_.find(mailbox);
  return found == mailboxes_.end() ? std::vector<sequence_range>{} : found->second.erasures;
}

}  // namespace posthorn
