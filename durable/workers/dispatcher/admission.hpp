// Decides which tasks one worker may start. It counts credit, shares it among leaders, and isolates suspects.
//
//   waiting --admit--> running --stop_running--> settling --remove--> removed
//
// 1. Leaders take turns, and each leader's claims keep their order. A large claim is not overtaken for ever.
// 2. Each lane runs one suspect at a time. One for all lanes could deadlock, because a turn may wait for a query.
// 3. No turn or step starts while a claim waits to run alone, or runs alone. The others get one round after each.
// 4. During its trial (durable/calls/call.hpp), an attempt of a step or a call counts as a turn.
//
// Threads   a plain value.
#pragma once

#include <map>
#include <set>

#include "durable/workers/dispatcher/hub_message.hpp"
#include "durable/workers/dispatcher/worker_hub.hpp"
#include "mailbox/message/ids.hpp"

namespace posthorn::workers {

struct credit_claim {
  enum class phase : std::uint8_t { waiting, running, settling, removed };

  node_number leader{};
  std::uint64_t ticket = 0;
  grant_id grant = 0;
  claim_terms terms{};
  phase is = phase::waiting;
  bool is_reading = false;
};

// The credit that the tasks of a direct connection use, or may use.
struct credit_usage {
  struct amount {
    std::uint64_t tasks = 0, bytes = 0;
    bool operator==(const amount&) const = default;
  };
  std::map<std::size_t, amount> accounts{};  // by `admission::account_of`; only those with tasks
  std::size_t turns_running = 0, turns_reading = 0;

  credit_usage& operator+=(const credit_usage& other);
  bool operator==(const credit_usage&) const = default;
};

class admission {
public:
  using claim_list = std::vector<credit_claim*>;

  admission(std::size_t kind_count, const worker_credit& credit)
      : credit_{credit}, accounts_(kind_count * 3) {}

  void set_credit(const worker_credit& credit) { credit_ = credit; }
  // Lowers the credit for the calls of one activity.
  void limit_calls(std::uint32_t kind, std::uint64_t tasks_max);
  // The claim must keep its address until `remove`.
  void add(credit_claim& claim);
  // Returns the claims that may start now. Call it after the other functions.
  [[nodiscard]] claim_list admit();
  // A turn that waits for a read may depend on a query, so a query that runs alone does not wait for it.
  void set_reading(credit_claim& claim, bool is_reading);
  // The claim keeps its credit, but no longer counts for isolation.
  void stop_running(credit_claim& claim);
  void remove(credit_claim& claim);

  // The rest serves loans (credit_loans.hpp).
  [[nodiscard]] static constexpr std::size_t account_of(std::uint32_t kind, lane in) noexcept {
    return std::size_t{kind} * 3 + index_of(in);
  }
  [[nodiscard]] const worker_credit& credit() const noexcept { return credit_; }
  // Covers only the claims of this gate.
  [[nodiscard]] credit_usage usage() const;
  // Returns the most that a connection can use with a loan, if it has these tasks from before.
  [[nodiscard]] credit_usage most_usage(credit_usage before, const worker_credit& loan) const;
  [[nodiscard]] bool can_lend(const credit_usage& total) const;
  void set_lent(const credit_usage& total);
  // Returns true if a loan could delay a claim, or break its isolation.
  [[nodiscard]] bool is_contended() const;
  // The credit of this gate is a loan, so not even a single task may exceed it.
  [[nodiscard]] bool fits_loan(const claim_terms& terms) const;

private:
  // The credit of one kind in one lane.
  struct account {
    std::uint64_t tasks = 0, bytes = 0, tasks_max = UINT64_MAX;
    std::map<std::pair<node_number, std::uint64_t>, credit_claim*> waiting{};  // by leader and ticket
    node_number served_last{};
    credit_usage::amount lent{};

    [[nodiscard]] bool is_lendable() const noexcept { return tasks_max == UINT64_MAX; }
  };

  [[nodiscard]] bool fits(const claim_terms& terms) const;
  [[nodiscard]] bool is_isolation_possible(const claim_terms& terms) const;
  [[nodiscard]] std::set<std::size_t> admit_isolated(claim_list& out);
  void admit_ordinary(bool only_queries, const std::set<std::size_t>& reserved, claim_list& out);
  void run(credit_claim& claim, claim_list& out);
  void stop_waiting(const credit_claim& claim);

  worker_credit credit_;
  std::vector<account> accounts_;
  std::set<std::size_t> backlogged_;  // the accounts with waiting claims
  claim_list alone_, suspects_;       // They wait. A leader has at most one of each for an account.
  std::size_t turns_running_ = 0, turns_reading_ = 0, lent_turns_running_ = 0, lent_turns_reading_ = 0;
  std::array<bool, 3> runs_suspect_{};
  bool runs_alone_ = false, owes_round_ = false;
};

}  // namespace posthorn::workers
