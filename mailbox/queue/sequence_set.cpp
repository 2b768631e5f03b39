#include "mailbox/queue/sequence_set.hpp"

#include <algorithm>
#include <iterator>

namespace posthorn {

void sequence_set::add(sequence_range range) {
  if (range.last < range.first) return;
  auto next = ranges_.upper_bound(range.first);
  if (next != ranges_.begin() && std::prev(next)->second.value + 1 >= range.first.value) --next;
  while (next != ranges_.end() && next->first.value <= range.last.value + 1) {
    range = {std::min(range.first, next->first), std::max(range.last, next->second)};
    next = ranges_.erase(next);
  }
  ranges_.emplace_hint(next, range.first, range.last);
}

void sequence_set::add(const sequence_set& others) {
  for (const auto& [first, last] : others.ranges_) add({first, last});
}

void sequence_set::remove(sequence_range range) {
  if (range.last < range.first) return;
  auto next = ranges_.upper_bound(range.first);
  if (next != ranges_.begin() && range.first <= std::prev(next)->second) --next;
  while (next != ranges_.end() && next->first <= range.last) {
    const sequence_range cut{next->first, next->second};
    next = ranges_.erase(next);
    if (cut.first < range.first) ranges_.emplace_hint(next, cut.first, sequence{range.first.value - 1});
    if (range.last < cut.last) ranges_.emplace_hint(next, sequence{range.last.value + 1}, cut.last);
  }
}

void sequence_set::remove(const sequence_set& others) {
  for (const auto& [first, last] : others.ranges_) remove({first, last});
}

sequence_set sequence_set::take_ranges(std::size_t count_max) {
  sequence_set out;
  while (!empty() && out.ranges_.size() < count_max) out.ranges_.insert(ranges_.extract(ranges_.begin()));
  return out;
}

sequence sequence_set::first_outside(sequence from) const noexcept {
  const auto next = ranges_.upper_bound(from);
  if (next == ranges_.begin() || std::prev(next)->second < from) return from;
  return {std::prev(next)->second.value + 1};
}

std::vector<sequence_range> sequence_set::ranges() const {
  std::vector<sequence_range> out;
  out.reserve(ranges_.size());
  for (const auto& [first, last] : ranges_) out.push_back({first, last});
  return out;
}

}  // namespace posthorn
