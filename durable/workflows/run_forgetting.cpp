#include "durable/workflows/run_forgetting.hpp"

#include "base/readable_text.hpp"
#include "durable/controls/limits/permits.hpp"
#include "durable/encoding/flat_records.hpp"
#include "durable/state/actor_erasure.hpp"
#include "durable/turns/message_handler.hpp"
#include "durable/turns/wait_checks.hpp"
#include "durable/workflow.capnp.h"
#include "durable/workflows/run_steps.hpp"
#include "durable/workflows/step_states.hpp"
#include "durable/workflows/unread_messages.hpp"

namespace posthorn::workflows {
namespace {

using wait_checks::try_release;

void leave_awaited_limits(raw_turn& turn) {
  for (std::string after;;) {
    const auto page = turn.map_page(run_steps::awaited_limits, after, wait_checker::page_size);
    if (page.empty()) return;
    for (const auto& one : page) {
      auto reader = record_reader(one.value);
      const auto limit = reader.getRoot<stored_workflow::Value>().getBody().asChars();
      permits::leave(turn, {limit.begin(), limit.size()}, one.key);
    }
    after = page.back().key;
  }
}

// The attempts of functions end with the actor's memory.
void cancel_open_steps(raw_turn& turn, run_history& history) {
  run_steps steps{turn, history};
  const auto entries = history.read();
  for (const auto& step : states_of(entries)) {
    const auto& start = *step.start;
    if (!step.is_open() || start.spec.is_function()) continue;
    if (start.spec.kind == step_kind::child && turn.context().when.erasure != nullptr) continue;
    try_release(turn, [&] {
      steps.end({history_entry::event::ended, start.step, turn.now(), start.spec, {step_end::withdrawn}});
    });
  }
}

void fail_callers(raw_turn& turn, run_history& history) {
  const auto fail = [&turn,
                     why = "the run " + in_quotes(turn.self()) + " was forgotten"](const std::string& text) {
    const auto* const erasure = turn.context().when.erasure;
    if (const auto caller = reply_address::parse(text);
        caller && !(erasure != nullptr && caller->to == erasure->erased_parent))
      try_release(turn, [&] { turn.reply_error(*caller, why, raw_turn::reply_way::deferred); });
  };
  for (const auto& caller : history.record.callers) fail(caller);
  for (const auto& caller : history.take_callers()) fail(caller);
  history.updates.each(SIZE_MAX,
                       [&fail](const std::string&, const kept_message& update) { fail(update.caller); });
}

}  // namespace

void release_run(raw_turn& turn) {
  try_release(turn, [&turn] { leave_awaited_limits(turn); });
  run_history history{turn};
  if (history.record.state != run_state::none && !history.record.has_ended())
    try_release(turn, [&] { cancel_open_steps(turn, history); });
  fail_callers(turn, history);
  if (turn.context().when.erasure == nullptr) try_release(turn, [&] { dead_letter_unread(turn, history); });
}

void find_run_family(raw_turn& turn, actor_erasure& into) {
  run_history history{turn};
  into.parent = history.record.parent;
  const run_steps steps{turn, history};
  for (const auto& entry : history.read()) {
    if (entry.what == history_entry::event::started && entry.spec.kind == step_kind::child)
      into.children.push_back(steps.receiver_of(entry.spec));
  }
}

}  // namespace posthorn::workflows
