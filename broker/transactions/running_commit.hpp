// Sends the requests of one commit from the client's node. It stores nothing: if that node fails, the participants
// ask the coordinator.
//
//   prepare --all prepared--> decide --committed--> release --> committed
//      |                        |--refused after a lost reply--> inquire
//      `--refused--> abort <----'--refused or aborted
//
// Threads   the executor's jobs.
#pragma once

#include "broker/transactions/commit_plan.hpp"
#include "broker/transactions/serial_executor.hpp"

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>

namespace posthorn::two_phase_commit {

class running_commit : public std::enable_shared_from_this<running_commit> {
public:
  running_commit(node_context& node, serial_executor& jobs, commit_plan plan,
                 std::function<void(commit_result)> then)
      : node_{node}, jobs_{jobs}, plan_{std::move(plan)}, then_{std::move(then)} {}

  void start(const transaction_id& id);

private:
  struct peer {
    request_ptr request{};
    std::chrono::milliseconds pause{};
    std::optional<std::int64_t> failing_since{}, down_since{};
    bool has_reservations = false;
  };

  void send(journal_key to);
  void on_reply(journal_key from, const result<commit_reply>& reply);
  void on_prepare_reply(journal_key from, const result<commit_reply>& reply);
  void on_coordinator_reply(const result<commit_reply>& reply);
  // Returns false if the journal has been unreachable for too long.
  [[nodiscard]] bool retry(journal_key to, const result<commit_reply>& failed);
  void ask_coordinator(request_ptr request);
  void finish(transaction_outcome outcome);
  [[nodiscard]] refusal unreachable(journal_key which) const;

  node_context& node_;
  serial_executor& jobs_;
  const commit_plan plan_;
  const std::function<void(commit_result)> then_;
  std::map<journal_key, peer> peers_;
  std::size_t awaited_count_ = 0;  // These participants have yet to reply in this phase.
  commit_result result_;
  bool is_in_doubt_ = false;  // A `decide` without a reply may take effect at any time.
};

}  // namespace posthorn::two_phase_commit
