#include "broker/transactions/client_commits.hpp"

#include "broker/transactions/outcome_counters.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::two_phase_commit {

client_commits::client_commits(node_context& node, serial_executor& jobs) : node_{node}, jobs_{jobs} {
  auto& registry = node.system.metrics();
  outcome_counts_ = outcome_counters(registry);
  constexpr double bounds[] = {0.0005, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.5, 1.0, 5.0, 30.0};
  durations_ = registry.histogram_singleton<double>("posthorn", "transaction-commit", bounds,
                                                    "Duration of an atomic commit.", "seconds");
}

void client_commits::commit(transaction_work work, std::function<void(commit_result)> then) {
  const auto began_at = std::chrono::steady_clock::now();
  auto planned = plan_commit(node_, std::move(work));
  if (const auto* const why = std::get_if<refusal>(&planned)) {
    count(transaction_outcome::aborted, began_at);
    return then({transaction_outcome::aborted, *why});
  }
  waiting_commit made{std::get<commit_plan>(std::move(planned)), std::move(then), began_at};
  jobs_.post([this, made = std::move(made)]() mutable {
    auto& line = made.plan.publishes() ? waiting_publishes_ : waiting_acks_;
    line.push_back(std::move(made));
    start_next();
    drop_abandoned_later();
  });
}

void client_commits::skip_past(const transaction_id& stored) {
  jobs_.post([this, stored] { last_number_ = std::max(last_number_, stored.number); });
}

void client_commits::start_next() {
  const bool publishes = waiting_acks_.empty();
  auto& line = publishes ? waiting_publishes_ : waiting_acks_;
  if (line.empty() || (publishes && publishing_count_ == publishing_count_max)) return;
  const auto slot =
      static_cast<std::uint32_t>(std::find(slots_.begin(), slots_.end(), nullptr) - slots_.begin());
  if (slot == slot_count_max) return;
  if (slot == slots_.size()) slots_.emplace_back();
  auto next = std::move(line.front());
  line.pop_front();
  if (publishes) ++publishing_count_;
  auto on_end = [this, slot, publishes, then = std::move(next.then),
                 began_at = next.began_at](commit_result end) {
    slots_[slot] = nullptr;
    if (publishes) --publishing_count_;
    count(end.is, began_at);
    then(std::move(end));
    start_next();
  };
  const auto made = std::make_shared<running_commit>(node_, jobs_, std::move(next.plan), std::move(on_end));
  slots_[slot] = made;
  made->start({node_.number, slot, node_.incarnation, ++last_number_});
}

void client_commits::drop_abandoned_later() {
  if ((waiting_acks_.empty() && waiting_publishes_.empty()) || std::exchange(is_drop_due_, true)) return;
  jobs_.post_after(std::chrono::seconds{5}, [this] {
    is_drop_due_ = false;
    const auto drop = [this](const waiting_commit& one) {
      if (one.plan.has_client()) return false;
      count(transaction_outcome::aborted, one.began_at);
      one.then({transaction_outcome::aborted,
                refusal{refusal::kind::resource_error, "its client has disconnected"}});
      return true;
    };
    std::erase_if(waiting_acks_, drop);
    std::erase_if(waiting_publishes_, drop);
    drop_abandoned_later();
  });
}

void client_commits::count(transaction_outcome outcome, std::chrono::steady_clock::time_point began_at) {
  outcome_counts_.at(static_cast<std::size_t>(outcome))->inc();
  durations_->observe(std::chrono::duration<double>{std::chrono::steady_clock::now() - began_at}.count());
}

}  // namespace posthorn::two_phase_commit
