// The faults that a test can inject into a node, and the points at which it can crash the node.
#pragma once

#include <chrono>
#include <string>
#include <string_view>
#include <thread>

namespace posthorn {

// Deliberate defects, which prove that the crash tests can detect them. The shipped program cannot set them.
struct fault_plan {
  bool confirm_before_commit = false;
  bool skip_fsync = false;
  std::chrono::milliseconds commit_delay{0};  // a delay before each commit
  // A delay before a queue counts the messages that other actors or earlier leader terms have stored.
  std::chrono::milliseconds count_delay{0};
  bool slow_start = false;     // each step of reading the store takes 100 ms longer
  bool split_turn = false;     // state and acknowledgement in one transaction, what was sent in the next
  bool links_drop = false;     // a shovel acknowledges messages that have no route at its destination
  bool limit_erases = false;   // A delivery limit without a dead-letter exchange erases what it stops.
  bool no_mask = false;        // Policymakers see the passwords of links.
  bool loud_errors = false;    // A caller who may only write gets the text of an exception.
  std::string crash_at{};      // one of `fault_points`: the process ends there
  unsigned crash_on = 1;       // crash when the point is reached for the nth time, counted from 1
  std::string in_cluster{};    // the name of a defect of replication: docs/services/testing.md
  std::string in_workflows{};  // the same for workflows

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
    "commit.done",         // on disk, but no actor has been notified
    "commit.handed_over",  // the receivers of sent messages are notified, the sender is not
    "commit.answered",     // the sender's mailbox is notified
    "turn.taken",          // before the handler
    "turn.handled",        // after it
    "turn.finished",       // state and sent messages wait for the next batch
    "arrived",             // a message from another actor is in the mailbox
};

}  // namespace posthorn
