// After a split or a recovery, several outboxes may hold messages from one sender to one actor. Delivering them
// in the order given here keeps the order of the messages.
//
// Threads   pure functions.
#pragma once

#include "access/access_registry.hpp"
#include "access/group_record.hpp"
#include "mailbox/message/outbox_ids.hpp"

#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

// The name is part of ids that are stored, so it never changes. `node` counts only if there is no group.
[[nodiscard]] inline std::string journal_name(node_number node, group_id group) {
  return group != group_id{} ? "group " + std::to_string(group.value) : "node " + std::to_string(node.value);
}

[[nodiscard]] inline std::vector<mailbox_id> outboxes_in_order(const access_registry& access,
                                                               node_number node, group_id sender,
                                                               std::string_view actor) {
  const auto with_ancestors = [&access](group_id group) {
    const auto* const found = access.find_group(group);
    auto groups = found != nullptr ? found->ancestors : std::vector<group_id>{};
    groups.push_back(group);
    return groups;
  };
  const std::string kind{actor.substr(0, actor.find('/'))};
  std::vector<std::string> receivers{kind};
  for (const auto group : with_ancestors(access.group_of_actor(actor)))
    receivers.push_back(kind + '/' + std::to_string(group.value));
  std::vector<mailbox_id> out;
  for (const auto from : with_ancestors(sender)) {
    for (const auto& to : receivers)
      out.push_back(outbox_between(lasting_hash(journal_name(node, from) + " to " + to), outbox_for::actors));
  }
  return out;
}

}  // namespace posthorn
