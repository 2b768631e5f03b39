// Holds back messages for a replicated queue or stream until it can handle them.
//
// Before the first `take_over`, all messages wait. Afterwards, a request that reads the queue waits until all
// earlier publishes are committed, since only committed messages are delivered. A client thus finds what it
// has just published, as on a standalone node. Later messages wait too, in order. Only publishes may
// overtake, and only if that changes no reply.
//
// Ownership   a part of the logic of a leader-side port.
// Threads     the actor's.
#pragma once

#include "base/ring.hpp"
#include "broker/queues/queue_port.hpp"

#include <cstddef>
#include <optional>

namespace posthorn {

struct salvaged_state;

class leader_requests {
public:
  explicit leader_requests(const queue_port& port) noexcept : port_{port} {}

  // The first `take_over` has come.
  [[nodiscard]] bool is_open() const noexcept { return is_open_; }

  // Returns true if the message has to wait, and has been moved into this object. All messages before
  // `unwritten` are committed.
  [[nodiscard]] bool holds_back(queue_message& message, sequence unwritten);
  // Returns the oldest message if it need not wait any more, or null. The message stays valid until the next call.
  [[nodiscard]] queue_message* take_next(sequence unwritten);

  // The queue is deleted. The waiting messages get the same replies that its port will give to later ones.
  void answer_as_removed();
  // The leader term has ended. Only operators' requests get a reply.
  void drop();
  // A handler has failed: the messages wait for the rebuilt mailbox.
  void salvage(salvaged_state& into);

private:
  struct waiting {
    queue_message message;
    std::optional<sequence> behind;  // nullopt if it waits for publishes that have no sequences yet
  };

  [[nodiscard]] bool looks(const queue_message& message) const noexcept;
  [[nodiscard]] bool stops_publishes(const queue_message& message) const noexcept;
  [[nodiscard]] sequence last() const noexcept {
    return {port_.last_sequence.load(std::memory_order_relaxed)};
  }

  const queue_port& port_;
  ring<waiting> waiting_;
  std::optional<queue_message> taken_;  // it is being handled
  std::size_t stopper_count_ = 0;       // waiting messages that publishes may not overtake
  bool is_open_ = false;
};

}  // namespace posthorn
