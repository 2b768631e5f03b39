#include "broker/kafka/transaction_monitor.hpp"

#include "actors/supervisor.hpp"
#include "base/readable_text.hpp"

#include <caf/telemetry/metric_registry.hpp>

#include <utility>

namespace posthorn::kafka {

namespace {

constexpr std::int64_t loss_listing_time = 3'600'000, problem_check_interval = 100;

caf::telemetry::int_counter* ended_transactions_counter(node_context& node, std::string_view outcome) {
  return node.system.metrics()
      .counter_family("posthorn", "kafka-transactions", {"outcome"}, "Decided Kafka transactions.", "1", true)
      ->get_or_add({{"outcome", outcome}});
}

}  // namespace

transaction_monitor::transaction_monitor(queue_port& coordinator, const vhost_port& vhost)
    : node_{coordinator.origin->node},
      oldest_since_{coordinator.head_since},
      path_{vhost.queues->path() + '/' + path_part(coordinator.origin->name)},
      prefix_{"Kafka in vhost " + in_quotes(vhost.name()) + ": "},
      committed_{ended_transactions_counter(node_, "committed")},
      aborted_{ended_transactions_counter(node_, "aborted")},
      open_{node_.system.metrics().gauge_singleton("posthorn", "kafka-transactions-open",
                                                   "Transactional ids with an unfinished transaction.")} {}

void transaction_monitor::report(const transaction_effects& effects, const transaction_table& table) {
  for (const auto event : effects.events) {
    if (event == transaction_event::committed) committed_->inc();
    if (event == transaction_event::aborted) aborted_->inc();
  }
  const auto count = static_cast<std::int64_t>(table.unfinished_count());
  const auto growth = count - std::exchange(counted_, count);
  open_->inc(growth);
  const auto now = node_.now();
  const auto began_at = table.oldest_date();
  oldest_since_ = began_at ? *began_at - node_.clock.cluster_ahead() : 0;
  for (const auto& text : effects.warnings) log(log_severity::warning, text);
  for (const auto& text : effects.losses) {
    log(log_severity::error, text);
    loss_ = text;
    lost_at_ = now;
  }
  // The table's timer causes a further report, unless its last transaction has just finished.
  if (count != 0 && now < checked_at_ + problem_check_interval) return;
  checked_at_ = now;
  const auto reason = problem_of(table);
  if (std::exchange(problem_, reason) == reason) return;
  if (reason.empty()) return node_.problems.end(problem_kind::transaction, path_);
  node_.problems.begin(problem_kind::transaction, path_, one_line(prefix_ + reason), node_.clock.date());
}

void transaction_monitor::withdraw() {
  oldest_since_ = 0;
  open_->dec(std::exchange(counted_, 0));
  if (!std::exchange(problem_, {}).empty()) node_.problems.end(problem_kind::transaction, path_);
}

std::string transaction_monitor::problem_of(const transaction_table& table) const {
  const auto date = node_.clock.cluster_time();
  const auto oldest = table.unfinished_since(date - node_.transaction_times.warn_after.count());
  if (!oldest) return node_.now() < lost_at_ + loss_listing_time ? loss_ : std::string{};
  const auto& first = oldest->participants.at(0);
  return "transaction " + in_quotes(oldest->id) + " began " +
         std::to_string((date - oldest->began_at) / 1000) + " s ago, and " +
         (oldest->state == transaction_state::ongoing
              ? "holds back the readers of committed records"
              : "its outcome has not reached partition " +
                    in_quotes(first.topic + '-' + std::to_string(first.index)));
}

void transaction_monitor::log(log_severity level, const std::string& text) {
  if (lines_.take(node_.now())) node_.log(level, one_line(prefix_ + text));
}

}  // namespace posthorn::kafka
