// A partition as a participant of transactions. It applies the steps of coordinators, and asks them for outcomes
// that are overdue. It replies only from durable state, and under the lease.
//
// Threads   the actor's.
#pragma once

#include "broker/kafka/partition_context.hpp"
#include "broker/kafka/transaction_calls.hpp"
#include "mailbox/kafka/log_change.hpp"

#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace posthorn::kafka {

class partition_transactions {
public:
  using call_ptr = std::shared_ptr<step_call>;

  explicit partition_transactions(partition_context& of) noexcept : of_{of} {}
  ~partition_transactions() { end_problem(); }
  partition_transactions(const partition_transactions&) = delete;
  partition_transactions& operator=(const partition_transactions&) = delete;

  void add(call_ptr step);
  void add_to(log_change& change);
  void on_written();
  // The disk is full. The coordinators repeat their steps.
  void on_unwritten() { in_write_.clear(); }

  void inquire_if_due();
  // Returns a time by the node's clock for durations, or INT64_MAX.
  [[nodiscard]] std::int64_t next_inquiry() const noexcept;

private:
  void reply_to(call_ptr step, step_reply given) const;
  void inquire(const step_request& inquiry);
  void log_limit();
  void report_overdue();
  void end_problem();

  partition_context& of_;
  bool is_ready_ = false;  // The first write has marked the transactions that may have lost records.
  std::vector<call_ptr> waiting_;
  std::vector<std::pair<call_ptr, step_reply>> in_write_;
  std::set<std::int64_t> inquiring_;  // These producers have an inquiry in flight.
  std::int64_t next_inquiry_ = 0, next_limit_warning_ = 0;
  std::string problem_path_;  // It is empty unless a problem is listed.
};

}  // namespace posthorn::kafka
