#include "broker/kafka/partition_transactions.hpp"

#include <chrono>

namespace posthorn::kafka {
namespace {

// Further steps are answered with `wait`.
constexpr std::size_t waiting_steps_max = 4096;
constexpr std::int64_t limit_warning_interval = 60'000;  // In milliseconds.

bool is_marker_step(const step_request& request) noexcept {
  return request.step == transaction_step::commit || request.step == transaction_step::abort;
}

}  // namespace

void partition_transactions::add(call_ptr step) {
  const auto* const known = of_.log.transactions().find(step->request.producer.id);
  // All that the producer saw confirmed is durable, so a check that passes need not wait for a write.
  if (is_ready_ && known != nullptr && step->request.step == transaction_step::check) {
    const auto checked = participant_entry{*known}.on(step->request, 0, 0).reply;
    if (checked.result == step_result::done) return reply_to(std::move(step), checked);
  }
  if (waiting_.size() < waiting_steps_max) waiting_.push_back(std::move(step));
}

void partition_transactions::add_to(log_change& change) {
  for (auto& step : std::exchange(waiting_, {})) {
    auto request = step->request;
    const auto* const known = of_.log.transactions().find(request.producer.id);
    const auto* const open = known != nullptr && known->open ? &*known->open : nullptr;
    if (open != nullptr && is_marker_step(request) && of_.node.faults.in_cluster == "marker_ignores_serial")
      request.serial = open->opened.serial;
    const auto taken = change.take(request, of_.node.clock.date());
    if (taken.result == step_result::wait && open != nullptr) inquire(open->inquiry());
    if (taken.result == step_result::full) log_limit();
    in_write_.emplace_back(std::move(step), taken);
  }
}

void partition_transactions::on_written() {
  is_ready_ = true;
  if (in_write_.empty()) return;
  if (!problem_path_.empty()) report_overdue();
  for (auto& [step, taken] : std::exchange(in_write_, {})) {
    if (taken.result == step_result::done && step->request.step != transaction_step::check)
      of_.node.reached(is_marker_step(step->request) ? "transaction.marked" : "transaction.opened");
    reply_to(std::move(step), taken);
  }
}

void partition_transactions::reply_to(call_ptr step, step_reply given) const {
  of_.port.origin->journal.when_leading([asked = std::move(step), given] { asked->answer(given); });
}

std::int64_t partition_transactions::next_inquiry() const noexcept {
  return is_ready_ && !of_.log.transactions().open().empty() ? next_inquiry_ : INT64_MAX;
}

void partition_transactions::inquire_if_due() {
  if (next_inquiry() == INT64_MAX || of_.node.now() < next_inquiry_) return;
  next_inquiry_ = of_.node.now() + participant_table::inquiry_interval;
  report_overdue();
  for (const auto& one : of_.log.transactions().inquiries(of_.node.clock.cluster_time())) inquire(one);
}

void partition_transactions::inquire(const step_request& inquiry) {
  if (!inquiring_.insert(inquiry.producer.id).second) return;
  send_step(of_.port, {std::string{groups_topic}, {}, inquiry.coordinator}, inquiry,
            [this, inquiry, on_actor = of_.executor()](step_reply given) {
              on_actor([this, inquiry, given] {
                inquiring_.erase(inquiry.producer.id);
                if (const auto ending = step_after_inquiry(inquiry, given))
                  add(std::make_shared<step_call>(*ending, nullptr));
              });
            });
}

void partition_transactions::log_limit() {
  if (of_.node.now() < next_limit_warning_) return;
  next_limit_warning_ = of_.node.now() + limit_warning_interval;
  of_.warn("a transaction was rejected: the limits of a partition are " +
           std::to_string(log_change::open_transactions_max) + " open transactions, and " +
           std::to_string(log_change::aborted_ranges_max) + " aborted ones in its log");
}

void partition_transactions::report_overdue() {
  const auto& all = of_.log.transactions();
  for (const auto& one : all.inquiries(of_.node.clock.cluster_time())) {
    const auto& entry = *all.find(one.producer.id);
    const std::chrono::milliseconds age{of_.time() - entry.seen_at};
    if (entry.open->first_offset < 0 || age < of_.node.transaction_times.warn_after) continue;
    const auto reason = "the transaction of producer " + std::to_string(one.producer.id) +
                        " holds readers back at offset " + std::to_string(entry.open->first_offset) +
                        ", and waits for its outcome from " +
                        quoted_name(partition_name(groups_topic, one.coordinator));
    if (problem_path_.empty()) {
      problem_path_ = of_.path();
      of_.warn(reason);
    }
    if (!problem_path_.empty())
      of_.node.problems.begin(problem_kind::transaction, problem_path_, reason, of_.node.clock.date());
    return;
  }
  end_problem();
}

void partition_transactions::end_problem() {
  if (!problem_path_.empty())
    of_.node.problems.end(problem_kind::transaction, std::exchange(problem_path_, {}));
}

}  // namespace posthorn::kafka
