// The transactions of one journal: the node's own, or that of one term as the leader of a Raft group.
//
// Threads   the executor's jobs, unless a function says otherwise.
#pragma once

#include "broker/transactions/coordinator.hpp"

#include <chrono>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

namespace posthorn::two_phase_commit {

class journal_transactions : public std::enable_shared_from_this<journal_transactions> {
public:
  // `lead` is null for the node's own journal.
  journal_transactions(node_context& node, std::shared_ptr<serial_executor> jobs,
                       std::shared_ptr<journal> lead)
      : in_{node, std::move(jobs), std::move(lead)} {}

  // Reads the records. Any thread may call it, before another knows this object.
  [[nodiscard]] result<void> restore();
  // Continues the unfinished transactions, as soon as the journal's mailboxes are open.
  void resume();
  void handle(const request_ptr& request, const reply_handler& reply);
  // Returns false, and does not call `then`, if the transaction is not unfinished here.
  [[nodiscard]] bool resolve(const transaction_id& id, const participant::outcome_handler& then);
  // These implement `transaction_service::begin_leaving` and `cancel_leaving`.
  void begin_leaving(std::chrono::milliseconds time_left, const std::function<void(bool)>& then);
  void cancel_leaving() noexcept { coordinator_.set_leaving(false); }
  [[nodiscard]] const journal_context& context() const noexcept { return in_; }

private:
  [[nodiscard]] bool is_open();
  void on_tick();
  void on_sweep();

  journal_context in_;
  participant participant_{in_};
  coordinator coordinator_{in_, participant_};
  bool was_open_ = false, is_ticking_ = false, is_sweep_due_ = false;
};

}  // namespace posthorn::two_phase_commit
