// The workers that are connected to this node, and the tasks that they run for the leaders of the whole cluster.
//
// A worker has one home, which offers it, owns its credit and lists it. Its direct connection to another node is in
// that node's pool under the same id. It takes only the tasks of that node, within a loan (credit_loans.hpp).
//
// Threads   a plain value. Times are in milliseconds.
#pragma once

#include <optional>
#include <unordered_map>

#include "broker/telemetry/problems.hpp"
#include "durable/workers/dispatcher/credit_loans.hpp"

namespace posthorn::workers {

struct stuck_report {
  std::string service{};
  worker_id worker = 0;
  std::size_t tasks = 0;
  std::int64_t since = 0;
};

// Attempts of one kind use all of its credit in a worker, and show no sign of an end.
struct standstill_report {
  std::string service{}, kind{};
  worker_id worker = 0;
  std::size_t attempts = 0;
  std::int64_t since = 0;  // by the wall clock
};

// A problem of a run that only its worker can see.
struct code_warning {
  problem_kind what = problem_kind::unread_signal;
  std::string service{}, kind{}, text{};
  std::int64_t since = 0;
};

class worker_pool {
public:
  static constexpr std::size_t reads_max = 256;  // unanswered ones of a task
  // A task that goes on this long after its abort is stuck, and its credit returns.
  static constexpr std::int64_t stuck_after = 60'000;
  // An attempt that waits for credit reports a standstill if no other has started or sent a heartbeat for this long.
  static constexpr std::int64_t standstill_after = 120'000;
  // A worker with this many stuck tasks is disconnected.
  static constexpr std::size_t stuck_max = 1000;
  // The home learns of the tasks within a loan after this time.
  static constexpr std::int64_t usage_interval = 100;

  // `peers` are the other nodes that are up.
  worker_pool(hub_effects& out, const std::set<node_number>& peers) : out_{out}, peers_{peers} {}

  void attach(worker_id id, worker_info info, std::shared_ptr<worker_connection> connection);
  [[nodiscard]] result<void> receive(worker_id from, std::vector<item> items);
  void detach(worker_id id, bool is_to_blame);
  void lift_timeouts() { has_timeouts_ = false; }

  // Returns false if the worker already has a connection to this node.
  [[nodiscard]] bool attach_direct(node_number home, worker_info info,
                                   std::shared_ptr<worker_connection> connection);
  // Takes a claim of this node if it fits the loan of a direct connection. A permit then follows.
  [[nodiscard]] bool claim_directly(const hub_message& claim);
  [[nodiscard]] bool has_loan(worker_id id) const;
  // These two take the news of another node's worker.
  void on_home_offer(worker_id id);
  void on_home_gone(worker_id id, bool is_lost);

  // Takes a claim, start, value, abort, release, usage or loan.
  void on_message(node_number from, hub_message message);
  void offer_all(node_number to);
  void on_node_lost(node_number node);
  void on_time();
  [[nodiscard]] std::int64_t next_due() const;

  // Only `idle_for` depends on `now`.
  [[nodiscard]] std::vector<worker_report> reports(std::int64_t now = 0) const;
  [[nodiscard]] std::vector<stuck_report> stuck() const;
  [[nodiscard]] std::vector<standstill_report> standstills(std::int64_t now) const;
  [[nodiscard]] std::vector<code_warning> warnings() const;

private:
  struct task {
    enum class phase : std::uint8_t { claimed, started, ended };
    credit_claim claim{};
    phase is = phase::claimed;
    bool is_aborted = false, is_released = false;
    std::uint64_t results = 0, reads = 0;
    std::int64_t timeout_at = never_due, stuck_at = never_due;
    std::int64_t trial_end = never_due;               // an attempt then no longer counts for isolation
    std::int64_t check_at = never_due;                // its entry in `checks_`, which is not after `next_due`
    std::optional<std::int64_t> heartbeat_timeout{};  // nullopt if it may send no heartbeats; 0: none
    std::int64_t silent_at = never_due;
    // The leader gets the last heartbeat at `progress_at`. The item is empty if none waits.
    item progress{};
    std::int64_t progress_at = 0;
    std::int64_t active_at = 0;  // its claim, its start, or its last heartbeat or read

    [[nodiscard]] std::int64_t next_due() const;
  };
  struct direct_link {
    node_number home{};
    std::uint64_t session = 0;  // 0 while this node does not know the worker
    std::uint64_t ticket = 0;   // of the last loan or recall
    bool has_loan = false;
    credit_usage reported{};
    std::int64_t report_at = never_due;  // its entry in `checks_`, with `no_grant`
  };
  // The attempts of one kind. `active_at` is `never_due` if one of them has a time limit.
  struct attempt_usage {
    std::size_t attempts = 0;
    std::int64_t waits_since = never_due, active_at = 0;
  };
  struct worker {
    worker_report report;
    std::shared_ptr<worker_connection> connection;
    admission gate;
    credit_lender lender;
    direct_link direct{};
    std::unordered_map<grant_id, task> tasks{};
    std::size_t stuck = 0;
    std::int64_t stuck_since = 0;
    std::vector<code_warning> warnings{};
    std::size_t logged_warning_count = 0;

    [[nodiscard]] bool is_direct() const noexcept { return report.info.joins != 0; }
  };
  static constexpr grant_id no_grant = 0;

  worker& add(worker_id id, worker_info info, std::shared_ptr<worker_connection> connection);
  void report_open_tasks(worker& at, bool is_lost);
  void on_claim(worker& at, node_number from, const hub_message& message);
  void on_start(worker& at, task& which, item content);
  void on_value(worker& at, task& which, item content);
  void on_item(worker& from, item next);
  void on_warning(worker& from, const fields& given);
  void on_read(worker& from, task& which, item read);
  void on_result(worker& from, task& which, item outcome);
  void on_progress(worker& from, task& which, const fields& given);
  void report_progress(const worker& at, task& which);
  void on_check(worker& at, task& which);
  void abort(worker& at, task& which);
  // These three may erase the task.
  void release(worker& at, task& which);
  void end(worker& at, task& which);
  void erase(worker& at, task& which);

  void admit(worker& at);
  void expect_end(const worker& at, task& which);
  void check_at(const worker& at, task& which, std::int64_t time);
  void report(const worker& at, const task& which, hub_verb verb, item content = {});
  void broadcast(const hub_message& message);
  [[nodiscard]] service_counters& counters_of(const worker& which);
  [[nodiscard]] static std::map<std::uint32_t, attempt_usage> attempts_of(const worker& which);

  // worker_pool_direct.cpp
  void join_home(worker& at);
  void leave_home(worker& at, bool is_lost);
  void on_loan(worker& at, const hub_message& message);
  void on_usage(worker& at, node_number from, const hub_message& message);
  void plan_usage_report(worker& at);
  void report_usage(worker& at, bool has_left = false);

  hub_effects& out_;
  const std::set<node_number>& peers_;
  std::map<worker_id, worker> workers_;
  std::set<std::tuple<std::int64_t, worker_id, grant_id>> checks_;
  std::uint64_t last_session_ = 0;
  bool has_timeouts_ = true;
};

}  // namespace posthorn::workers
