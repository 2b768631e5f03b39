// Tracks a delivery from when it passes the proxy until its final answer (an ack, or a rejection that does
// not requeue) is committed: first in `tracked_deliveries`, then in `kept_answers`.
//
// Threads   plain values.
#pragma once

#include "broker/messages.hpp"
#include "mailbox/queue/sequence_set.hpp"

#include <cstdint>
#include <map>
#include <span>
#include <vector>

namespace posthorn::cluster {

[[nodiscard]] std::uint64_t count_in(std::span<const sequence_range> ranges) noexcept;

// The unacked messages of one consumer or fetching channel.
class tracked_deliveries {
public:
  void add(sequence_range delivered) { held_.add(delivered); }
  // The queue has requeued all of these messages. The client does not know that, and may receive them again.
  void lose();
  // Keeps in `given` only the messages that the queue still counts as unacked. If the answer is final,
  // returns the others.
  [[nodiscard]] std::vector<sequence_range> answer(held_answer& given);

  [[nodiscard]] std::vector<sequence_range> held() const { return held_.ranges(); }
  [[nodiscard]] bool empty() const noexcept { return held_.empty() && lost_.empty(); }
  [[nodiscard]] std::uint64_t unanswered_count() const {
    return count_in(held_.ranges()) + count_in(lost_.ranges());
  }

private:
  sequence_set held_, lost_;
};

// The final answers and modifications sent to one mailbox that may not be committed yet.
class kept_answers {
public:
  void add(const held_answer& given);
  // Returns true if the caller must now ask the mailbox to report when all answers so far are committed, and
  // false if such a request is already pending.
  [[nodiscard]] bool ask();
  void on_committed() { asked_ = {}; }
  // Returns all kept answers, to resend them to a new leader, and forgets any pending request.
  [[nodiscard]] std::vector<held_answer> repeat();
  [[nodiscard]] bool empty() const noexcept { return asked_.empty() && unasked_.empty(); }

private:
  struct answer_set {
    std::vector<held_answer> modified;  // In order.
    std::map<outcome, sequence_set> plain;

    [[nodiscard]] bool empty() const noexcept { return modified.empty() && plain.empty(); }
  };

  answer_set asked_, unasked_;
};

}  // namespace posthorn::cluster
