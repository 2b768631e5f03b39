// Finishes the committed transactions of a Raft group that can never have a majority again. Their participants would
// abort once the group has ended, although their publishes were recovered.
//
// Threads   the cluster's.
#pragma once

#include "cluster/groups/journal_groups.hpp"
#include "mailbox/queue/transaction_records.hpp"

#include <atomic>
#include <cstdint>
#include <memory>
#include <vector>

namespace posthorn {
struct node_context;
}

namespace posthorn::cluster {

class last_decisions {
public:
  // Reads this node's replica. Decisions in the tail of its log count, as messages there do.
  last_decisions(node_context& node, group_id group, const replica_end& end);

  // Notifies the remaining participants. Returns true when the group may end.
  [[nodiscard]] bool deliver();

private:
  struct notice {
    enum class stage : std::uint8_t { unsent, sent, done };
    transaction_id id;
    journal_key to;
    std::atomic<stage> is{stage::unsent};
  };

  node_context& node_;
  const std::int64_t began_at_;
  std::vector<std::shared_ptr<notice>> notices_;
};

}  // namespace posthorn::cluster
