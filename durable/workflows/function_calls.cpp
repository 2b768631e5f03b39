#include "durable/workflows/function_calls.hpp"

#include "base/readable_text.hpp"
#include "broker/node_context.hpp"
#include "durable/activities/running_call.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/turns/turn.hpp"
#include "mailbox/message/outbox_ids.hpp"

#include <algorithm>

namespace posthorn::workflows {

// Outside systems store these keys, so the function must never change.
std::string key_of_function(const std::string& run, const step_spec& spec) {
  expects(spec.call_id != 0, "a function has a call id");
  return type_text(lasting_hash(run)).erase(0, 2).append(type_text(spec.call_id), 2);
}

// The code runs on until it waits, and must get the values that it has recorded until then.
std::size_t length_for_step(const std::vector<history_entry>& entries, std::uint32_t step) {
  const auto start = std::ranges::find(entries, step, &history_entry::step);
  const auto end = std::find_if(start, entries.end(), [](const auto& entry) {
    return entry.is_delivery() || entry.outcome.reason == run_ended_reason ||
           entry.spec.kind == step_kind::compensate;
  });
  return static_cast<std::size_t>(end - entries.begin());
}

value_ptr result_for_undo(const step_state& step) {
  const auto* const last = step.late != nullptr && step.late->outcome.result ? step.late : step.end;
  return last != nullptr ? last->outcome.result : nullptr;
}

std::shared_ptr<const function_table> functions_of(execution& code, std::vector<history_entry> history,
                                                   std::uint32_t step, std::int64_t now) {
  const auto has_function = [&] { return code.functions() && code.functions()->find(step); };
  code.judge_only({step});
  try {
    code.replay(std::move(history), now);
    // An exception in the code is the better reason.
    if (!has_function()) (void)code.ending();
  } catch (const run_stopped&) {
    // A stop after the function was reached does not matter.
    if (!has_function()) throw;
  }
  if (!has_function()) code.stop("its code has no function at step " + std::to_string(step));
  return code.functions();
}

void log_failed_step(const node_context& node, std::string_view run, std::string_view step,
                     std::string_view reason) {
  node.log(log_severity::warning, one_line("an attempt of the step " + in_quotes(step) + " of " +
                                           in_quotes(run) + " failed: " + std::string{reason}));
}

value_ptr call_function(const local_function& function, running_call& call, const value_ptr& undone) {
  auto result = function(call, undone);
  // The function may have returned early.
  if (call.stop.stop_requested() && call.can_notice_stop)
    throw std::runtime_error{"the step was asked to stop"};
  return result;
}

}  // namespace posthorn::workflows
