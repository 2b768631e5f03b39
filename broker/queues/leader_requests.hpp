// The messages that wait in front of a replicated queue or stream.
//
// Before its first `take_over`, all of them wait. Afterwards, a request that looks at the messages waits until those that were
// published before it are committed, since only those are handed out: so a client finds what it has just published, as on a node
// alone. Whatever comes behind it waits, too, and keeps its order. Only publishes may pass, where that changes no answer.
//
// Ownership   a part of the logic behind a led port.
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

  // True: the message has been moved in here. Every message before `unwritten` is committed.
  [[nodiscard]] bool holds_back(queue_message& message, sequence unwritten);
  // Returns the oldest message if it need not wait any more, or null. The message stays valid until the next call.
  [[nodiscard]] queue_message* take_next(sequence unwritten);

  // The queue is deleted, and the messages are answered as its port will answer others.
  void answer_as_removed();
  // The lead is over. Only operators are told.
  void drop();
  // A handler has failed: the messages wait for the rebuilt mailbox.
  void salvage(salvaged_state& into);

private:
  struct waiting {
    queue_message message;
    std::optional<sequence> behind;  // nothing: publishes wait in front of it, which have no sequences yet
  };

  [[nodiscard]] bool looks(const queue_message& message) const noexcept;
  [[nodiscard]] bool stops_publishes(const queue_message& message) const noexcept;
  [[nodiscard]] sequence last() const noexcept {
    return {port_.last_sequence.load(std::memory_order_relaxed)};
  }

  const queue_port& port_;
  ring<waiting> waiting_;
  std::optional<queue_message> taken_;  // it is being handled
  std::size_t stopper_count_ = 0;       // so many of them let no publish pass
  bool is_open_ = false;
};

}  // namespace posthorn
