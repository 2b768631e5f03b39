// A worker's home node lends parts of its credit to the nodes to which the worker has direct connections.
//
//   other node   report (joins) ------> tasks, and a report now and then --------> a report after each change
//   home                        loan                                      recall
//
// 1. The home counts a whole loan as used, until the other node has answered its recall. Then it counts the open tasks.
// 2. It recalls all loans when a claim has to wait. So no claim waits for idle credit longer than one round trip.
// 3. Isolated tasks, and the calls of an activity with a concurrency, never use a loan.
//
// Threads   plain values. Times are in milliseconds.
#pragma once

#include "durable/workers/dispatcher/admission.hpp"
#include "durable/workers/dispatcher/hub_effects.hpp"

namespace posthorn::workers {

// Describes the tasks of a direct connection to the worker's home.
struct usage_report {
  credit_usage used{};
  std::array<std::size_t, 3> open{};  // by `lane`
  std::uint64_t ended = 0;            // since the previous report
  // By kind, the last sign of life of its attempts. It is `never_due` if one of them has a time limit.
  std::map<std::uint32_t, std::int64_t> attempts_active_at{};
  bool has_left = false;  // The connection has ended.
};

// The clocks of two nodes differ, so times travel as ages. Both readers throw `invalid_item`.
[[nodiscard]] item item_of(const usage_report& report, std::int64_t now);
[[nodiscard]] usage_report usage_in(const item& from, std::int64_t now);
// An empty item is a recall, which leaves no credit.
[[nodiscard]] worker_credit loan_in(const item& from);

// The loans of one worker.
class credit_lender {
public:
  // Credit is lent again when no claim has waited for this long.
  static constexpr std::int64_t pause = 1000;

  struct borrower {
    enum class phase : std::uint8_t { without_loan, lent, recalled };
    std::uint64_t session = 0;  // tells this connection from earlier ones of its node
    std::uint64_t ticket = 0;   // numbers the loans and recalls
    phase is = phase::without_loan;
    worker_credit loan{};
    usage_report last{};
  };

  credit_lender(hub_effects& out, worker_id worker) : out_{out}, worker_{worker} {}

  // These two update what the gate counts as lent.
  void on_report(node_number from, const hub_message& header, usage_report report, admission& gate);
  void on_node_lost(node_number node, admission& gate);
  // Lends or recalls. Call it after `admission::admit`. Each of `node_count` nodes gets an equal part.
  void review(admission& gate, std::size_t node_count);
  void recall();

  [[nodiscard]] const std::map<node_number, borrower>& borrowers() const noexcept { return borrowers_; }

private:
  void lend(node_number to, borrower& which, const worker_credit& loan, admission& gate);
  [[nodiscard]] credit_usage total(const admission& gate) const;

  hub_effects& out_;
  worker_id worker_;
  std::map<node_number, borrower> borrowers_;
  std::int64_t lend_at_ = 0;
};

}  // namespace posthorn::workers
