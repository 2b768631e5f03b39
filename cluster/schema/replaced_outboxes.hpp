// Saves the messages that wait on this node for a mailbox whose node was replaced.
//
// The outbox for a mailbox with one replica is stored under that mailbox's id, so following its removal would
// erase the messages. The follower therefore waits until the outbox has moved them to one that follows their
// address (ADR 16). After a crash the old definition is still in the store, and the move continues.
//
// Threads   the cluster's.
#pragma once

#include "broker/queues/queue_port.hpp"
#include "cluster/schema/schema.hpp"

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

namespace posthorn::cluster {

class replaced_outboxes {
public:
  // Starts the move for each mailbox of `where` that `changes` remove and that has a successor in `truth`.
  replaced_outboxes(const schema& truth, const topology& where,
                    const std::vector<follow_topology::decided>& changes);

  // Returns true if all messages are moved. An outbox that has failed holds the follower up until it is
  // restarted.
  [[nodiscard]] bool is_over();
  // Returns true once, when no outbox has made progress for a few seconds.
  [[nodiscard]] bool has_just_stalled(std::chrono::milliseconds now);
  // Returns the outboxes that have not finished.
  [[nodiscard]] const std::vector<std::shared_ptr<queue_port>>& left() const noexcept { return moving_; }

private:
  void start_move(queue_port& proxy);

  std::vector<std::shared_ptr<queue_port>> moving_;
  std::uint64_t waiting_count_ = 0;
  std::optional<std::chrono::milliseconds> progress_at_;
  bool has_stalled_ = false;
};

}  // namespace posthorn::cluster
