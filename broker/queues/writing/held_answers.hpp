// Holds the direct replies of a turn back until its messages have been delivered, so that the caller's next message
// cannot overtake them on a faster way. Each delivery watch of the turn shares it, and the last one sends the replies.
//
// Limits    a watch may end without a delivery, or late. So the caller needs a timeout.
// Threads   any.
#pragma once

#include "broker/queues/writing/outgoing.hpp"

#include <atomic>
#include <utility>

namespace posthorn {

class held_answers {
public:
  held_answers(const node_context& node, outgoing& sent)
      : node_{node}, answers_{std::exchange(sent.answers, {})}, server_{sent.answers_to} {}
  held_answers(const held_answers&) = delete;
  held_answers& operator=(const held_answers&) = delete;
  ~held_answers() {
    const auto server = is_committed_ ? server_.lock() : nullptr;
    if (!server || server != node_.answers.load()) return;
    for (const auto& answer : answers_) server->answer(answer->routing_key(), answer);
  }

  // A message of the turn has arrived somewhere. Without this call, the replies are dropped.
  void set_committed() noexcept { is_committed_ = true; }

private:
  const node_context& node_;
  const std::vector<envelope_ptr> answers_;
  const std::weak_ptr<const direct_answers> server_;
  std::atomic<bool> is_committed_{false};
};

}  // namespace posthorn
