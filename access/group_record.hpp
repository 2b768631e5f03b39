// A journal group of a cluster, as a record of the access registry: so every node has it in its own store.
//
// Threads   a plain value.
#pragma once

#include "access/recovery_record.hpp"
#include "base/result.hpp"
#include "mailbox/message/ids.hpp"

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

struct group_record {
  // These never change: cluster/groups/group_definition.hpp explains them.
  group_id id{};
  node_number home{};
  unsigned size = 0;
  std::vector<std::uint64_t> founders{};
  bool adopts = false;

  bool is_only_at_home = false;       // no other node can ever have voted in it
  std::vector<std::string> kinds{};   // a group has kinds of durable actors or queues, never both
  std::vector<std::string> chosen{};  // an operator wants the replicas on the nodes with these names

  // Both go by the ids of the mailboxes that recovered queues had before.
  std::map<mailbox_id, open_recovery> recoveries{};  // these are this group's
  std::map<mailbox_id, filled_mailbox> fills{};      // these are of the group `filled_from`, and never change
  group_id filled_from{};

  [[nodiscard]] std::string name() const;
  [[nodiscard]] std::string text() const;
  [[nodiscard]] static result<group_record> of_text(std::string_view text);
};

class access_registry;

// Follows a queue's mailbox through its recoveries. It gives `id` itself for one that never had any.
[[nodiscard]] mailbox_id latest_mailbox(const access_registry& access, mailbox_id id);
// The queue that had this mailbox has another one now. It is not deleted, so nothing of it may be taken for gone.
[[nodiscard]] bool is_replaced(const access_registry& access, mailbox_id id);

}  // namespace posthorn
