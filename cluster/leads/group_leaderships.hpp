// The mailboxes of the groups that this node leads. Each period of leadership (*lead*) has these phases:
//
//   begun    the store reflects all that earlier leaders committed. Queues load their messages, and wait
//   opened   the claims are gathered and the first lease is obtained: the mailboxes serve clients
//   ended    the ports are discarded
//
// Threads   the cluster's.
#pragma once

#include "broker/queues/clients/claims.hpp"
#include "broker/queues/queue_port.hpp"

#include <functional>
#include <map>
#include <memory>
#include <string_view>

namespace posthorn::cluster {

class group_leaderships {
public:
  struct listener {
    std::function<void(group_id, std::uint64_t epoch)> on_begun{};
    std::function<void(group_id, const std::shared_ptr<journal>&)> on_opened{};
    std::function<void(group_id)> on_ended{};
  };

  group_leaderships() = default;
  virtual ~group_leaderships() = default;
  group_leaderships(const group_leaderships&) = delete;
  group_leaderships& operator=(const group_leaderships&) = delete;

  // Adds a listener; call it before the links start serving. Any of its functions may be empty.
  virtual void listen(listener told) = 0;
  // Sends each queue and stream its first `take_over`, including those that are declared later.
  virtual void open(group_id group, std::map<mailbox_id, std::shared_ptr<claims>> gathered) = 0;
  // Returns the leader-side port of a queue or stream, or of the durable actor with this name. Returns null
  // if the lead is not open or has no such mailbox.
  [[nodiscard]] virtual std::shared_ptr<queue_port> find(group_id group, mailbox_id id,
                                                         std::string_view name) = 0;
};

}  // namespace posthorn::cluster
