// The committed transactions of a coordinator whose participants have yet to apply their parts. It notifies them
// until they have, and then erases the decision.
//
// Threads   the executor's jobs.
#pragma once

#include "broker/transactions/journal_context.hpp"

#include <functional>
#include <map>
#include <set>
#include <vector>

namespace posthorn::two_phase_commit {

class open_decisions {
public:
  explicit open_decisions(journal_context& in) noexcept : in_{in} {}

  // The record must be durable.
  void add(const decision_record& record);
  void notify(const transaction_id& id);
  void notify_all();
  // Calls `then` when no participant has a part of the transaction.
  void when_finished(const transaction_id& id, std::function<void()> then);
  [[nodiscard]] bool contains(const transaction_id& id) const { return all_.contains(id); }
  [[nodiscard]] std::size_t count() const noexcept { return all_.size(); }

private:
  struct decision {
    decision_record record;  // It lists the participants that have not replied.
    std::int64_t known_since = 0;
    std::set<journal_key> called{};
    std::vector<std::function<void()>> waiters{};
  };

  void on_reply(const transaction_id& id, journal_key from, const result<commit_reply>& reply);

  journal_context& in_;
  std::map<transaction_id, decision> all_;
};

}  // namespace posthorn::two_phase_commit
