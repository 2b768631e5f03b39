#include "durable/turns/sender_lines.hpp"

#include "base/result.hpp"

#include <algorithm>
#include <iterator>

namespace posthorn {

void sender_lines::on_failed(std::uint64_t sender, sequence at) {
  expects(sender != 0, "an independent message holds no others");
  auto& its = lines_[sender];
  held_count_ -= its.held.erase(at);
  its.awake[at] = 0;
  its.group_size = 1;
  senders_[at] = sender;
}

bool sender_lines::admit(std::uint64_t sender, sequence at) {
  const auto found = lines_.find(sender);
  if (found == lines_.end()) return true;
  auto& its = found->second;
  senders_[at] = sender;
  held_count_ -= its.held.erase(at);
  its.awake.erase(at);
  const auto next = its.awake.lower_bound(at);
  const bool is_in_turn = (its.held.empty() || at < *its.held.begin()) &&
                          (next == its.awake.begin() || std::prev(next)->second == round_);
  if (is_in_turn) {
    its.awake.emplace_hint(next, at, round_);
  } else {
    its.held.insert(at);
    ++held_count_;
  }
  return is_in_turn;
}

void sender_lines::on_left(sequence at, std::vector<sequence>& woken) {
  const auto member = senders_.extract(at);
  if (member.empty()) return;
  auto& its = lines_.at(member.mapped());
  held_count_ -= its.held.erase(at);
  its.awake.erase(at);
  if (its.held.empty()) {
    if (its.awake.empty()) lines_.erase(member.mapped());
    return;
  }
  if (!its.awake.empty() && its.awake.begin()->first < *its.held.begin()) return;
  for (std::size_t count = 0; count < its.group_size && !its.held.empty(); ++count) {
    woken.push_back(*its.held.begin());
    its.awake.emplace(woken.back(), 0);
    its.held.erase(its.held.begin());
    --held_count_;
  }
  its.group_size = std::min(2 * its.group_size, group_size_max);
}

void sender_lines::remove_if(sequence_range among, const std::function<bool(sequence)>& is_gone,
                             std::vector<sequence>& woken) {
  for (auto next = senders_.lower_bound(among.first); next != senders_.end() && next->first <= among.last;) {
    const auto at = (next++)->first;
    if (is_gone(at)) on_left(at, woken);
  }
}

}  // namespace posthorn
