// Lists the outboxes of this node whose receivers do not keep up, for the node's problems.
//
// Threads   any.
// Limits    `named_max` receivers are named, the longest backlog first; the last entry counts the others.
#pragma once

#include "broker/queues/queue_port.hpp"
#include "broker/telemetry/problems.hpp"
#include "cluster/queues/traffic.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <vector>

namespace posthorn::cluster {

class stalled_outboxes {
public:
  static constexpr std::size_t named_max = 10;
  // An outbox is a problem after it has stalled for this many milliseconds.
  static constexpr std::int64_t listed_after = 5000;

  // The outbox must call `remove` before its port is destroyed.
  void add(const outbox_figures& outbox, mailbox_address to, bool is_for_actors);
  void remove(const outbox_figures& outbox);
  void find_problems(const node_context& node, std::vector<problem>& out) const;

private:
  struct receiver {
    mailbox_address address;
    bool is_actor = false;
  };

  mutable std::mutex mutex_;
  std::map<const outbox_figures*, receiver> all_;
};

}  // namespace posthorn::cluster
