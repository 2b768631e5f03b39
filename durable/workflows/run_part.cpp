#include "durable/workflows/run_part.hpp"

#include "base/readable_text.hpp"
#include "broker/node_context.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/turns/message_handler.hpp"
#include "durable/workflows/local_functions.hpp"
#include "durable/workflows/run_events.hpp"
#include "durable/workflows/run_senders.hpp"
#include "durable/workflows/value_digest.hpp"

namespace posthorn::workflows {

std::string stop_reason(const raw_turn& turn) {
  const auto* const kept = kept_execution::in(turn.memory());
  return kept != nullptr ? kept->stop_reason : std::string{};
}

void set_stop_reason(raw_turn& turn, const std::string& reason) {
  turn.memory() = std::make_shared<kept_execution>(kept_execution{nullptr, 0, 0, reason});
}

std::unique_ptr<execution> make_execution(const raw_turn& turn, const workflow_definition& workflow) {
  if (const auto crash = turn.context().when.crash; !crash.empty()) throw run_stopped{std::string{crash}};
  return std::make_unique<execution>(
      turn.self(), &workflow.code,
      code_rules{release_hash(turn.context().kind.release), &workflow.revisions,
                 /*is_check=*/false, turn.context().kind.hooks});
}

function_host* run_part::functions() const {
  if (host_ != nullptr) return &host_->functions();
  const auto* const local = turn_.context().functions;
  return local != nullptr ? static_cast<function_host*>(local->calls.get()) : nullptr;
}

void run_part::use_local_functions() { local_functions_of(turn_, workflow_).begin_turn(turn_, history_); }

bool run_part::has_defect(std::string_view name) const {
  return turn_.context().node.faults.in_workflows == name;
}

std::unique_ptr<run_code> run_part::make_code(bool is_probe) const {
  if (host_ != nullptr) return host_->make_code(is_probe);
  return make_execution(turn_, workflow_);
}

void run_part::stop_without_code(const std::string& why) {
  const auto reason = "the run " + in_quotes(turn_.self()) + " has stopped: " + why;
  set_stop_reason(turn_, reason);
  throw run_stopped{reason};
}

void run_part::wake_later() { turn_.post_step(steps_.correlation_of(0)); }

void run_part::begin_history(value_ptr input, std::uint64_t key_seed) {
  expects(history_.unsent.empty(), "no unsent step is lost with its history");
  steps_.forget_closing();
  history_.clear();
  run_.nonce = random_id_in_turn(turn_.context().node);
  run_.key_state = key_seed;
  history_.append(begin_event(std::move(input), user_in_sender(run_.starter), event_time()));
}

void run_part::leave_code() {
  run_.begins_at = 0;
  if (run_.state == run_state::none) {
    run_.started_at = turn_.now();
    begin_history(nullptr);
  }
  turn_.memory().reset();
  turn_.retry_stopped();
  if (host_ != nullptr) host_->leave_code();
}

}  // namespace posthorn::workflows
