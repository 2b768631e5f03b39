// Reports the transactions of one coordinator to operators: in metrics, in the log, and as a problem.
//
// Threads   the coordinator's actor.
#pragma once

#include "base/log_rate_limiter.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/queues/vhost.hpp"
#include "mailbox/kafka/transaction_table.hpp"

#include <caf/telemetry/counter.hpp>
#include <caf/telemetry/gauge.hpp>

#include <atomic>
#include <string>

namespace posthorn::kafka {

class transaction_monitor {
public:
  transaction_monitor(queue_port& coordinator, const vhost_port& vhost);

  void report(const transaction_effects& effects, const transaction_table& table);
  // Call this when the coordinator stops running here. A destructor could run after the node's metrics are gone.
  void withdraw();

private:
  [[nodiscard]] std::string problem_of(const transaction_table& table) const;
  void log(log_severity level, const std::string& text);

  node_context& node_;
  // The node's metrics read the start of the oldest unfinished transaction from the port's `head_since`.
  std::atomic<std::int64_t>& oldest_since_;
  const std::string path_, prefix_;
  caf::telemetry::int_counter* const committed_;
  caf::telemetry::int_counter* const aborted_;
  caf::telemetry::int_gauge* const open_;
  std::int64_t counted_ = 0;  // Its part of `open_`.
  std::string problem_, loss_;
  std::int64_t lost_at_ = 0, checked_at_ = 0;
  log_rate_limiter lines_;
};

}  // namespace posthorn::kafka
