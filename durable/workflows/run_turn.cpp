#include "durable/workflows/run_turn.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "durable/kinds/kind_stats.hpp"
#include "durable/workflows/function_calls.hpp"
#include "durable/workflows/run_attempts.hpp"
#include "durable/workflows/run_commands.hpp"
#include "durable/workflows/run_events.hpp"
#include "durable/workflows/run_report.hpp"
#include "durable/workflows/run_start.hpp"
#include "durable/workflows/step_heartbeats.hpp"
#include "durable/workflows/step_outputs.hpp"
#include "durable/workflows/unread_messages.hpp"
#include "mailbox/message/properties.hpp"

namespace posthorn::workflows {

namespace {

class run_turn : run_part {
public:
  explicit run_turn(const run_part& shared) : run_part{shared} {
    if (host_ != nullptr) {
      functions()->begin_turn(turn_, history_);
    } else if (functions() != nullptr ||
               (turn_.context().functions != nullptr && run_.undo_count >= sharing_min)) {
      use_local_functions();
    }
  }

  void on_command(std::string_view type, std::span<const std::byte> body);
  void on_value(std::optional<step_kind> read_by, value given);

private:
  void on_signal(const value& signal);
  void on_update(const value& update);
  // A message with the correlation id of a step.
  void on_reply();
  void on_resend();
  void on_late_reply(const history_entry& closing, bool is_overdue);

  run_callers callers_{*this};
  run_undos undos_{*this};
  run_rewind rewind_{*this, [this] { driver_.start_code(); }};
  run_ending ending_{*this, callers_, rewind_};
  run_driver driver_{*this, callers_, ending_};
  run_attempts attempts_{*this, ending_, driver_};
  run_start start_{*this, callers_, ending_, driver_};
  run_commands commands_{*this, callers_, ending_, driver_};
};

void run_turn::on_command(std::string_view type, std::span<const std::byte> body) {
  static constexpr std::size_t reason_size_max = 1000;
  const auto reason = [body] { return text_field(body, "reason").substr(0, reason_size_max); };
  if (type == requests::step_reply_type) return on_reply();
  if (type == requests::start_type) return start_.on_start_request(body);
  if (type == requests::join_type) return start_.on_join();
  if (type == requests::terminate_type) return commands_.on_terminate(reason());
  if (type == requests::skip_type) return commands_.on_skip(step_field(body));
  if (type == requests::reset_type) return commands_.on_reset(step_field(body), text_field(body, "confirm"));
  if (type == requests::retry_type) return commands_.on_retry();
  expects(type == requests::cancel_type, "each command of a run has its function");
  if (!callers_.release_joiner(text_field(body, "from"), text_field(body, "correlation")))
    commands_.on_cancel(reason());
}

void run_turn::on_value(std::optional<step_kind> read_by, value given) {
  if (!read_by) return start_.on_start(std::move(given));
  read_by == step_kind::update ? on_update(given) : on_signal(given);
}

void run_turn::on_signal(const value& signal) {
  if (run_.state == run_state::none) {
    // The start may be waiting, because its first turn has stopped the run.
    if (const auto why = stop_reason(turn_); !why.empty()) throw run_stopped{why};
    return turn_.reject("there is no run " + in_quotes(turn_.self()) + ": start it before you signal it");
  }
  if (!run_.has_live_code() && requests::options::of(turn_.message().properties()).replies_always) {
    refuse(std::string{run_ended_reason});
    if (turn_.reply_to()) return;
  }
  if (run_.has_ended() && !keeps_unread_messages(turn_, run_))
    return callers_.decline(std::string{run_ended_reason});
  if (!driver_.keep_message(step_kind::signal, signal)) return;
  if (run_.has_ended()) turn_.count(run_event::unread_signal);
  driver_.offer_messages();
}

void run_turn::on_update(const value& update) {
  if (run_.state == run_state::none) {
    if (const auto why = stop_reason(turn_); !why.empty()) throw run_stopped{why};
    turn_.mark_not_found();
    return callers_.decline("there is no run " + in_quotes(turn_.self()));
  }
  if (!run_.has_live_code() || run_.is_cancelled) return callers_.decline(std::string{run_ended_reason});
  if (driver_.keep_message(step_kind::update, update)) driver_.offer_messages();
}

void run_turn::on_reply() {
  if (run_.state == run_state::none) {
    // The offer would keep its place in the limit until it expires.
    if (const auto offer = permits::offer_in(turn_.message()); offer && offer->number != 0)
      permits::leave(turn_, offer->limit, turn_.correlation_id().value_or(""));
    return stop_reason(turn_).empty() ? turn_.forget() : void();
  }
  if (take_heartbeat(turn_, run_) || take_step_output(turn_, history_)) return;
  using role = step_id::role;
  const auto id = step_id::in(turn_.self(), turn_.correlation_id().value_or(""));
  const auto step = id.step;
  const bool is_overdue = id.what == role::overdue;
  // A sender that may only reply can end no step but a request to a queue, which a router may have chosen.
  const bool is_reply_only = requests::options::of(turn_.message().properties()).is_reply_only;
  const auto may_end = [&](const step_spec& spec) {
    return !is_reply_only ||
           (spec.kind == step_kind::ask && (spec.name.starts_with("routers/") || !turn_.is_actor(spec.name)));
  };
  if (is_reply_only && id.what != role::reply) return;
  if (id.what == role::resend) return on_resend();
  if (id.what == role::cancellation) return commands_.on_deferred_cancellation();
  if (id.what == role::attempt) return attempts_.on_attempt(id);
  if (id.nonce != run_.nonce) return;
  if (run_.begins_at != 0) return step == 0 && !is_reply_only ? start_.end_delay() : void();
  if (const auto undo = undos_.find_undo(step)) {
    if (is_reply_only) return;
    return ending_.end_early_undo(*undo, outcome_of_reply(turn_.context().kind, turn_.message(), undo->spec));
  }
  if (run_.state == run_state::running && !is_overdue && !history_.closing.find(step)) {
    const bool was_open = driver_.end_step(step, may_end);
    // Otherwise, an earlier event or changed code may have ended the step in this turn.
    if (was_open || is_waiting() || id.nonce != run_.nonce) return;
  }
  if (const auto closing = history_.closing.find(step))
    return may_end(closing->spec) ? on_late_reply(*closing, is_overdue) : void();
  if (!is_reply_only && run_.has_ended() && step == 0) return ending_.forget_if_due();
  if (!is_reply_only && run_.state == run_state::compensating && history_.closing.empty() &&
      history_.undoing.empty() && step == run_.step_count)
    return ending_.end_compensation(
        outcome_of_reply(turn_.context().kind, turn_.message(), {step_kind::compensate}));
  if ((host_ != nullptr || run_.had_unknown_outcome) && step != 0)
    ending_.on_reply_after_unknown(step, may_end);
}

void run_turn::on_resend() {
  const auto first = history_.unsent.first_after(0);
  if (!first) return;
  const bool has_early_undos = !history_.undoing.empty();
  const bool was_running = run_.state == run_state::running;
  steps_.resend();
  if (has_early_undos) {
    undos_.end_sent_undos();
    ending_.after_early_undos();
  }
  history_.save();
  if (was_running) return driver_.resume();
  if (!has_early_undos && !steps_.gets_reply(first->spec)) ending_.end_compensation({});
}

void run_turn::on_late_reply(const history_entry& closing, bool is_overdue) {
  const auto properties = turn_.message().properties();
  const auto type = text_property(properties, property::type);
  if (type == requests::due_type && !is_overdue) return;
  if (closing.spec.kind == step_kind::child && requests::options::of(properties).is_unconfirmed) return;
  if (type == requests::pending_type)
    return steps_.wait_for_closing(closing.step, requests::options::of(properties).deadline);
  if (is_overdue) {
    // A late result has waited for an earlier attempt. The undo still needs it.
    const auto* const call = closing.spec.kind == step_kind::function && functions() != nullptr
                                 ? &attempts_.call_of(steps_.correlation_of(closing.step), closing.step)
                                 : nullptr;
    const bool has_result =
        call != nullptr && call->attempts.pending().what == calls::decision::type::succeed;
    return ending_.close_step(
        closing,
        {step_end::unknown, has_result ? call->result() : nullptr,
         closing.spec.kind == step_kind::call    ? "it had not ended when the activity's time limit passed"
         : closing.spec.kind == step_kind::child ? "a promotion, restore or recovery has lost the child"
                                                 : "it had not ended a minute after it was withdrawn"});
  }
  if (type != requests::withdrawn_type)
    return ending_.close_step(closing, outcome_of_reply(turn_.context().kind, turn_.message(), closing.spec));
  ending_.close_step(closing, requests::options::of(properties).is_unconfirmed
                                  ? step_outcome{step_end::unknown, nullptr, std::string{unconfirmed_reason}}
                                  : step_outcome{step_end::withdrawn});
}

}  // namespace

bool take_run_command(raw_turn& turn, const workflow_definition& workflow, std::string_view type,
                      std::span<const std::byte> body, run_host* host) {
  if (!is_run_command(type)) return false;
  run_history history{turn};
  run_steps steps{turn, history};
  run_turn{run_part{turn, workflow, host, history, steps}}.on_command(type, body);
  return true;
}

void take_run_value(raw_turn& turn, const workflow_definition& workflow, std::optional<step_kind> read_by,
                    value given, run_host* host) {
  run_history history{turn};
  run_steps steps{turn, history};
  run_turn{run_part{turn, workflow, host, history, steps}}.on_value(read_by, std::move(given));
}

}  // namespace posthorn::workflows
