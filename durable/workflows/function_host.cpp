#include "durable/workflows/function_host.hpp"

#include "broker/node_context.hpp"
#include "durable/activities/running_call.hpp"
#include "durable/scheduler/shared_scheduler.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/workflows/function_calls.hpp"
#include "durable/workflows/step_outputs.hpp"

#include <algorithm>

namespace posthorn::workflows {

void function_call::set_rules(const step_spec& spec) {
  attempts.state.rules = {.attempts = spec.policy.attempts,
                          .retry_min = spec.policy.retry_min,
                          .retry_max = spec.policy.retry_max,
                          .timeout = spec.policy.timeout,
                          .heartbeat_timeout = spec.options.heartbeat_timeout,
                          .stop_time = attempts.state.rules.stop_time};
}

void function_call::set_writer(std::shared_ptr<calls::attempt> next) {
  if (writer) writer->output->close();
  writer = next && next->output ? std::move(next) : nullptr;
}

void function_call::update() {
  attempts.update();
  had_overdue = had_overdue || attempts.state.so_far().overdue != 0;
}

function_host::function_host(queue_port& port, const key_epochs* epochs, std::int64_t inherited_stop)
    : port_{port},
      inherited_{std::max(epochs != nullptr ? epochs->used() : sequence{}, port.scheduled->inherited)},
      inherited_stop_{inherited_stop} {}

std::vector<sequence_range> function_host::poll() {
  if (is_woken_ && is_woken_->exchange(false)) {
    for (auto& [id, call] : calls_) on_woken(*call);
  }
  std::ranges::sort(unparked_, {}, &sequence_range::first);
  return std::exchange(unparked_, {});
}

void function_host::collect_outputs(std::vector<outputs::due_part>& to) {
  for (const auto& [id, call] : calls_) collect_step_output(id, call->writer.get(), to);
}

void function_host::on_taken(const message_handler::answer& how) {
  const auto ended = std::exchange(now_, {});
  if (how.what != message_handler::verdict::done) return;
  if (ended.applied != nullptr) ended.applied->attempts.on_applied();
  if (!ended.forgotten.empty()) forget(ended.forgotten);
  while (how.is_forgotten && !calls_.empty()) forget(std::string{calls_.begin()->first});
}

void function_host::close() {
  is_closed_ = true;
  for (auto& [id, call] : calls_) call->attempts.abandon();
}

bool function_host::must_stay() const {
  return !unparked_.empty() || (is_woken_ && *is_woken_) || std::ranges::any_of(calls_, [](const auto& one) {
    return one.second->had_overdue || one.second->has_hung || !one.second->attempts.is_all_stored();
  });
}

bool function_host::has_parked() const {
  return std::ranges::any_of(calls_, [](const auto& one) { return !one.second->parked.empty(); });
}

function_call& function_host::call_of(std::string_view id, std::uint32_t step, const delivery& message,
                                      const actor_entries& entries) {
  auto found = calls_.find(id);
  if (found == calls_.end()) {
    auto earlier = attempts_of(entries, step);
    // The actor stays awake after an attempt was overdue, so this one belongs to an earlier leader or process.
    if (std::exchange(earlier.overdue, 0) != 0) earlier.stop_by = std::max(earlier.stop_by, inherited_stop_);
    found = calls_.emplace(id, make_call(earlier, message)).first;
  }
  if (message.at <= inherited_) found->second->attempts.state.on_unseen_attempt(inherited_stop_);
  return *found->second;
}

bool function_host::is_result_ahead(const function_call& call, const mailbox* box) const {
  return !call.is_result_in_order && box != nullptr && box->whole_count() > calls_.size();
}

void function_host::park(function_call& call, sequence at) {
  call.parked.push_back({at, at});
  now_.is_parked = true;
}

void function_host::begin_turn(raw_turn& turn, run_history& history) {
  now_ = {.turn = &turn, .history = &history};
  const auto& run = history.record;
  const bool compensates = run.state == run_state::compensating && history.closing.empty() &&
                           history.undoing.empty() && run.undo_count != 0;
  if (shared_ && (shared_->nonce != run.nonce || shared_->is_for_compensations != compensates))
    shared_.reset();
  if (!shared_ && compensates && run.undo_count >= sharing_min) share_history(/*is_for_compensations=*/true);
}

const step_state* function_host::settled_step(std::uint32_t step) const {
  if (!shared_ || !shared_->is_for_compensations || shared_->nonce != now_.history->record.nonce)
    return nullptr;
  const auto& found = shared_->steps.at(step - 1);
  return found.is_settled() ? &found : nullptr;
}

void function_host::share_history(bool is_for_compensations) {
  const auto entries = std::make_shared<const std::vector<history_entry>>(now_.history->read());
  shared_ = std::make_unique<shared_history>(
      shared_history{entries, states_of(*entries), now_.history->record.nonce, is_for_compensations});
}

const std::shared_ptr<std::atomic<bool>>& function_host::woken_flag() {
  if (!is_woken_) is_woken_ = std::make_shared<std::atomic<bool>>(false);
  return is_woken_;
}

std::function<void()> function_host::waker() {
  return [is_woken = woken_flag(), run = port_.weak_from_this()] {
    if (!is_woken->exchange(true)) wake_queue(run);
  };
}

void function_host::unpark(function_call& call) {
  unparked_.insert(unparked_.end(), call.parked.begin(), call.parked.end());
  call.parked.clear();
}

void function_host::forget(const std::string& id) {
  if (const auto found = calls_.extract(id)) {
    on_forgotten(*found.mapped());
    unpark(*found.mapped());
  }
  if (calls_.empty() && shared_ && !shared_->is_for_compensations) shared_.reset();
}

}  // namespace posthorn::workflows
