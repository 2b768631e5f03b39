// Joins consecutive messages for one mailbox. A program sends to durable actors one message at a time. Messages that
// are joined share one pass of the actor, one saved state and one confirm.
#pragma once

#include "broker/messages.hpp"

#include <iterator>
#include <vector>

namespace posthorn {

// Limits the work that one message of an inbox stands for.
inline constexpr std::size_t merged_count_max = 256;

// Moves the content of `later` to the end of `earlier`. Returns false, and changes nothing, if they must stay apart.
inline bool merge_messages(queue_message& earlier, queue_message& later) {
  const auto append = [](auto& to, auto& from) {
    if (to.empty() || from.empty() || to.size() + from.size() > merged_count_max) return false;
    if (to.size() == 1) to.reserve(8);
    to.insert(to.end(), std::make_move_iterator(from.begin()), std::make_move_iterator(from.end()));
    from.clear();
    return true;
  };
  if (earlier.index() != later.index()) return false;
  if (auto* const first = std::get_if<publish_batch>(&earlier)) {
    auto& second = std::get<publish_batch>(later);
    return first->by == second.by && first->from == second.from && first->count.node == second.count.node &&
           first->count.incarnation == second.count.incarnation && append(first->messages, second.messages);
  }
  if (auto* const first = std::get_if<arrived>(&earlier)) {
    auto& second = std::get<arrived>(later);
    const auto is_plain = [](const arrived& one) { return one.unstored.empty() && !one.claim; };
    return is_plain(*first) && is_plain(second) && append(first->stored, second.stored);
  }
  return false;
}

}  // namespace posthorn
