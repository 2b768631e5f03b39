// Gives each commit of this node's clients a slot and an id, and counts the outcomes. A coordinator stores one
// outcome for each slot, so the lowest free slot is used first.
//
// Threads   any. The state belongs to the executor's jobs.
#pragma once

#include "broker/transactions/running_commit.hpp"

#include <array>
#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <vector>

namespace posthorn::two_phase_commit {

class client_commits {
public:
  static constexpr std::size_t slot_count_max = 4096;
  // On a full disk, the other slots serve the commits that only free space.
  static constexpr std::size_t publishing_count_max = 3584;

  client_commits(node_context& node, serial_executor& jobs);

  void commit(transaction_work work, std::function<void(commit_result)> then);
  // A standalone node has no incarnations, so its new ids must differ from the stored ones in their numbers.
  void skip_past(const transaction_id& stored);

private:
  struct waiting_commit {
    commit_plan plan;
    std::function<void(commit_result)> then;
    std::chrono::steady_clock::time_point began_at;
  };

  void start_next();
  void drop_abandoned_later();
  void count(transaction_outcome outcome, std::chrono::steady_clock::time_point began_at);

  node_context& node_;
  serial_executor& jobs_;
  std::vector<std::shared_ptr<running_commit>> slots_;  // A free slot is null.
  // Each channel has at most one commit. Those that do not publish go first.
  std::deque<waiting_commit> waiting_acks_, waiting_publishes_;
  std::size_t publishing_count_ = 0;
  bool is_drop_due_ = false;
  std::uint64_t last_number_ = 0;
  std::array<caf::telemetry::int_counter*, 3> outcome_counts_{};  // The index is a `transaction_outcome`.
  caf::telemetry::dbl_histogram* durations_ = nullptr;
};

}  // namespace posthorn::two_phase_commit
