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

private:
  // The credit of one kind in one lane.
  struct account {
    std::uint64_t tasks = 0, bytes = 0, tasks_max = UINT64_MAX;
    std::map<std::pair<node_number, std::uint64_t>, credit_claim*> waiting{};  // by leader and ticket
    node_number served_last{};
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
  std::size_t turns_running_ = 0, turns_reading_ = 0;
  std::array<bool, 3> runs_suspect_{};
  bool runs_alone_ = false, owes_round_ = false;
};

}  // namespace posthorn::workers
