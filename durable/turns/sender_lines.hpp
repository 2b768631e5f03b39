// Keeps the order of a sender's messages to one actor while one of them waits for its retry.
//
// A sender has a *line* from such a failure until none of its messages is held. A message of a line is *held* while the
// mailbox defers it. Otherwise it is *awake*: it is ready, delivered, or waits for its own retry.
//
// Nothing is stored. After a restart, all messages are ready in their order, except those with a delay of their own. The
// owner reports these as failed again.
//
// Invariants  1. The first message of a line is awake.
//             2. A message is admitted only if all earlier ones of its line are admitted, and so have their turns before it.
//             3. Held messages wake in groups that double in size from the last failure on. So a failure holds again
//                at most as many as have been handled since the one before.
// Limits      `held_count_max`. From there on, the owner leaves new messages in the mailbox, where they need no memory.
// Threads     a plain value.
#pragma once

#include "mailbox/message/ids.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <vector>

namespace posthorn {

class sender_lines {
public:
  static constexpr std::size_t group_size_max = 256, held_count_max = 100'000;

  [[nodiscard]] bool empty() const noexcept { return lines_.empty(); }
  [[nodiscard]] std::size_t held_count() const noexcept { return held_count_; }
  [[nodiscard]] bool is_full() const noexcept { return held_count_ >= held_count_max; }
  // Returns the last message of all lines, or 0.
  [[nodiscard]] sequence last() const noexcept {
    return senders_.empty() ? sequence{} : senders_.rbegin()->first;
  }

  // The message comes again later. It must be the first of its sender, which must not be 0.
  void on_failed(std::uint64_t sender, sequence at);
  // Returns true if a delivered message may line up for its turn. Otherwise, it is held from now on.
  [[nodiscard]] bool admit(std::uint64_t sender, sequence at);
  // The admitted messages no longer wait for their turns.
  void revoke_admissions() noexcept { ++round_; }
  // The message no longer holds others. Appends the messages that wake to `woken`.
  void on_left(sequence at, std::vector<sequence>& woken);
  // Does the same for all messages in this range for which `is_gone` returns true.
  void remove_if(sequence_range among, const std::function<bool(sequence)>& is_gone,
                 std::vector<sequence>& woken);

private:
  struct line {
    std::map<sequence, std::uint64_t> awake;  // the round in which each was admitted, or 0
    std::set<sequence> held;
    std::size_t group_size = 1;
  };

  std::map<std::uint64_t, line> lines_;        // by sender
  std::map<sequence, std::uint64_t> senders_;  // of all messages in the lines
  std::size_t held_count_ = 0;
  std::uint64_t round_ = 1;
};

}  // namespace posthorn
