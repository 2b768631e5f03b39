// The mailboxes of the groups that this node leads.
//
//   begun    the store shows all that earlier leads committed. Queues read their messages, and wait
//   opened   the claims are gathered and the first lease has come: the mailboxes work
//   ended    the ports are thrown away
//
// Threads   the cluster's.
#pragma once

#include "broker/queues/claims.hpp"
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

  // There may be several listeners, from before the links serve. Any of their functions may be empty.
  virtual void listen(listener told) = 0;
  // Gives each queue and stream its first `take_over`, also those that are declared later.
  virtual void open(group_id group, std::map<mailbox_id, std::shared_ptr<claims>> gathered) = 0;
  // The led port of a queue or stream, or of the durable actor of this name. Null: the lead is not open, or has no such mailbox.
  [[nodiscard]] virtual std::shared_ptr<queue_port> find(group_id group, mailbox_id id,
                                                         std::string_view name) = 0;
};

}  // namespace posthorn::cluster
