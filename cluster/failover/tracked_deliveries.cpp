#include "cluster/failover/tracked_deliveries.hpp"

#include <utility>

namespace posthorn::cluster {

namespace {

// Takes the ranges out of the set. Leaves in `which` the parts that were there, in their order, and gives the others.
std::vector<sequence_range> take_ranges_from(sequence_set& set, std::vector<sequence_range>& which) {
  std::vector<sequence_range> missing;
  for (const auto& range : std::exchange(which, {})) {
    if (range.last < set.first_outside(range.first)) {
      which.push_back(range);
    } else if (range.first == range.last) {
      missing.push_back(range);
    } else {
      sequence_set outside{range}, inside{range};
      outside.remove(set);
      inside.remove(outside);
      for (const auto& part : inside.ranges()) which.push_back(part);
      for (const auto& part : outside.ranges()) missing.push_back(part);
    }
    set.remove(range);
  }
  return missing;
}

}  // namespace

std::uint64_t count_in(std::span<const sequence_range> ranges) noexcept {
  std::uint64_t count = 0;
  for (const auto& range : ranges) count += range.last.value - range.first.value + 1;
  return count;
}

void tracked_deliveries::lose() { lost_.add(std::exchange(held_, {})); }

// A client that has a message twice ends it with its first final answer, and gives it back only with its second return.
std::vector<sequence_range> tracked_deliveries::answer(held_answer& given) {
  if (comes_back(given.how) && !lost_.empty()) given.which = take_ranges_from(lost_, given.which);
  auto late = take_ranges_from(held_, given.which);
  if (comes_back(given.how)) return {};
  for (const auto& range : late) lost_.remove(range);
  return late;
}

void kept_answers::add(const held_answer& given) {
  if (given.change) return unasked_.modified.push_back(given);
  auto& all = unasked_.plain[given.how];
  for (const auto& range : given.which) all.add(range);
}

bool kept_answers::ask() {
  if (!asked_.empty()) return false;
  std::swap(asked_, unasked_);
  return true;
}

std::vector<held_answer> kept_answers::repeat() {
  const auto earlier = std::exchange(asked_, {});
  for (const auto& [how, which] : earlier.plain) unasked_.plain[how].add(which);
  unasked_.modified.insert(unasked_.modified.begin(), earlier.modified.begin(), earlier.modified.end());
  auto out = unasked_.modified;
  for (const auto& [how, which] : unasked_.plain) out.push_back({{}, how, which.ranges()});
  return out;
}

}  // namespace posthorn::cluster
