// The faults that a test can inject into a node, and the points at which it can crash the node.
#pragma once

#include <chrono>
#include <string>
#include <string_view>
#include <thread>

namespace posthorn {

// Deliberate defects, by which the crash tests prove that they notice. The shipped program has no way to set them.
struct fault_plan {
  bool confirm_before_commit = false;
  bool skip_fsync = false;
  std::chrono::milliseconds commit_delay{0};  // passes before each
  // So much time passes before a queue counts what others or earlier leads stored.
  std::chrono::milliseconds count_delay{0};
  bool slow_start = false;   // a tenth of a second passes at each step of reading the store
  bool split_turn = false;   // state and acknowledgement in one transaction, what was sent in the next
  std::string crash_at{};    // one of `fault_points`: the process ends there
  unsigned crash_on = 1;     // 1: the first time that it comes there; 2: the second time, …
  std::string in_cluster{};  // the name of a defect of replication: docs/testing.md

  void delay_count() const {
    if (count_delay.count() != 0) [[unlikely]]
      std::this_thread::sleep_for(count_delay);
  }
};

// A publish to a durable actor passes these points, and so does the turn that follows from it, in this order.
inline constexpr std::string_view fault_points[] = {
    "publish.received",         // the mailbox's actor has it, the mailbox does not
    "publish.accepted",         // the mailbox has it
    "batch.sent",               // the committer has the batch
    "commit.begun",             // nothing is written
    "commit.topology_written",  // inside of the transaction
    "commit.messages_written",
    "commit.actors_written",
    "commit.all_written",
    "commit.done",         // it is on disk, and nobody knows
    "commit.handed_over",  // the receivers of what was sent have heard, the sender has not
    "commit.answered",     // the sender's mailbox has heard
    "turn.taken",          // before the handler
    "turn.handled",        // after it
    "turn.finished",       // state and sent messages wait for the next batch
    "arrived",             // a message of another actor stands in the mailbox
};

}  // namespace posthorn
