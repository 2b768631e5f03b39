// A delivery is remembered from when it passes the proxy until its final answer is committed: first as held, then as answered.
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

// One holder has not answered these messages.
class tracked_deliveries {
public:
  void add(sequence_range delivered) { held_.add(delivered); }
  // The queue has taken all of them back. The client does not know that, and may get the same ones again.
  void lose();
  // Leaves those messages in the answer that the queue knows to be held. Gives the others, if the answer is final.
  [[nodiscard]] std::vector<sequence_range> answer(held_answer& given);

  [[nodiscard]] std::vector<sequence_range> held() const { return held_.ranges(); }
  [[nodiscard]] bool empty() const noexcept { return held_.empty() && lost_.empty(); }
  [[nodiscard]] std::uint64_t unanswered_count() const {
    return count_in(held_.ranges()) + count_in(lost_.ranges());
  }

private:
  sequence_set held_, lost_;
};

// These final answers to one mailbox may not be committed yet.
class kept_answers {
public:
  void add(const held_answer& given);
  // True: the caller asks the mailbox to say when all answers so far are committed. False: such a question is under way.
  [[nodiscard]] bool ask();
  void on_committed() { asked_.clear(); }
  // Gives all of them for another leader, which has not been asked.
  [[nodiscard]] std::vector<held_answer> repeat();
  [[nodiscard]] bool empty() const noexcept { return asked_.empty() && unasked_.empty(); }

private:
  std::map<outcome, sequence_set> asked_, unasked_;
};

}  // namespace posthorn::cluster
