#include "durable/workflows/run_turn.hpp"

#include "base/json_parse.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/node_context.hpp"
#include "broker/publishing/hidden_failures.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/encoding/message_tree.hpp"
#include "durable/kinds/actor_command.hpp"
#include "durable/kinds/kind_stats.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/turns/json_bodies.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/turns/local_calls.hpp"
#include "durable/workflows/function_calls.hpp"
#include "durable/workflows/run_senders.hpp"
#include "durable/workflows/step_heartbeats.hpp"
#include "durable/workflows/step_outputs.hpp"
#include "durable/workflows/step_states.hpp"
#include "durable/workflows/value_digest.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>
#include <set>

namespace posthorn::workflows {

struct run_turn::kept_execution {
  std::unique_ptr<run_code> code;
  std::uint64_t nonce = 0;
  std::uint32_t entry_count = 0;
  std::string stop_reason;
  std::int64_t first_deadline = 0;
};

std::unique_ptr<execution> make_execution(const raw_turn& turn, const workflow_definition& workflow) {
  if (const auto crash = turn.context().when.crash; !crash.empty()) throw run_stopped{std::string{crash}};
  return std::make_unique<execution>(
      turn.self(), &workflow.code,
      code_rules{release_hash(turn.context().kind.release), &workflow.revisions,
                 /*is_check=*/false, turn.context().kind.hooks});
}

run_turn::run_turn(raw_turn& turn, const workflow_definition& workflow, run_host* host)
    : turn_{turn}, workflow_{workflow}, host_{host}, history_{turn} {
  const auto* const local = turn.context().functions;
  if (host_ != nullptr) {
    functions_ = &host_->functions();
    functions_->begin_turn(turn_, history_);
  } else if (local != nullptr && (local->calls || run_.undo_count >= sharing_min)) {
    use_local_functions();
  }
}

std::string run_turn::stop_reason(const raw_turn& turn) {
  return turn.memory() ? static_cast<const kept_execution*>(turn.memory().get())->stop_reason : std::string{};
}

void run_turn::set_stop_reason(raw_turn& turn, const std::string& reason) {
  turn.memory() = std::make_shared<kept_execution>(kept_execution{nullptr, 0, 0, reason});
}

bool run_turn::has_defect(std::string_view name) const {
  return turn_.context().node.faults.in_workflows == name;
}

std::unique_ptr<run_code> run_turn::make_code(bool is_probe) const {
  if (host_ != nullptr) return host_->make_code(is_probe);
  return make_execution(turn_, workflow_);
}

void run_turn::check_size(const value& message) const {
  if (host_ == nullptr || message.body.size() <= run_host::value_size_max) return;
  const auto type = message.json_type.empty() ? readable_type(type_text(message.type)) : message.json_type;
  throw unreadable_message{"the message " + in_quotes(type) + " is too large for a worker"};
}

void run_turn::stop_without_code(const std::string& why) {
  const auto reason = "the run " + in_quotes(turn_.self()) + " has stopped: " + why;
  set_stop_reason(turn_, reason);
  throw run_stopped{reason};
}

void run_turn::wake_later() { turn_.post_step(steps_.correlation_of(0)); }

void run_turn::with_execution(const std::function<void(run_code&)>& work, bool is_new) {
  use_execution(work, is_new, /*catches_up=*/false);
}

void run_turn::with_execution_for_outcome(const std::function<void(run_code&)>& work) {
  use_execution(work, /*is_new=*/false, /*catches_up=*/true);
}

void run_turn::use_execution(const std::function<void(run_code&)>& work, bool is_new, bool catches_up) {
  auto& memory = turn_.memory();
  if (!memory) memory = std::make_shared<kept_execution>();
  const auto kept = std::static_pointer_cast<kept_execution>(memory);
  // A later message must not overtake the one that waits.
  if (!kept->stop_reason.empty()) throw run_stopped{kept->stop_reason};
  if (const auto crash = turn_.context().when.crash; !crash.empty())
    stop_without_code(std::string{crash} + last_step_in_words(history_));
  if (host_ != nullptr && !is_new && host_->is_behind()) return turn_.set_wait(turn_wait::parked);
  auto code = std::move(kept->code);
  const bool replays = !code || kept->nonce != run_.nonce || kept->entry_count != run_.entry_count;
  const auto nonce = run_.nonce;
  const auto entry_count = run_.entry_count;
  const auto first_deadline = first_deadline_ = replays ? 0 : kept->first_deadline;
  const auto goes_on = [&] { return run_.state == run_state::running && run_.nonce == nonce; };
  bool has_taken_message = is_new, has_checkpoint = false;
  // A replay that has added nothing need not be repeated when the turn runs again.
  const auto keep_checkpoint = [&] {
    if (!has_checkpoint) return;
    code->restore_checkpoint();
    *kept = {std::move(code), nonce, entry_count, {}, first_deadline};
  };
  try {
    if (replays) {
      code = make_code(/*is_probe=*/false);
      if (!code->try_replay(history_.read(), turn_.now())) {
        if (!is_new || turn_.waits() != turn_wait::parked) return;
        // A run starts without a worker, too, so that operators can list and cancel it.
        turn_.set_wait(turn_wait::none);
        history_.save();
        return wake_later();
      }
      if (host_ == nullptr) run_.release.clear();
      // Events that wait are left to `work`, so that the replay is kept while a worker runs them.
      advance(*code, work ? 0 : events_per_turn);
      if (is_waiting()) return;
    }
    code->set_checkpoint();
    has_checkpoint = run_.entry_count == entry_count;
    // If the code stops at an earlier event, the turn's message has to stay.
    if (catches_up && goes_on() && next_event(*code).step != 0) advance(*code, events_before_outcome);
    has_taken_message = true;
    if (work && goes_on() && !is_waiting()) work(*code);
    if (is_waiting()) return keep_checkpoint();
  } catch (const run_stopped& stopped) {
    const bool records = has_taken_message && code->has_stopped() && !has_defect("outcome_lost");
    if (records) record_before_stop(*code);
    kept->stop_reason = stopped.what();
    if (records) return;
    throw;
  }
  history_.save();
  if (!goes_on()) return memory.reset();
  *kept = {std::move(code), run_.nonce, run_.entry_count, {}, first_deadline_};
}

// A cancellation needs the outcome and the compensations. Steps after them are left out, so that a fix may change them.
void run_turn::record_before_stop(run_code& code) {
  auto entries = code.take_new_entries();
  // An exception in C++ removes the signal handlers of its scopes, which the fixed code does not do.
  const auto is_needed = [](const history_entry& entry) {
    if (entry.what != history_entry::event::ended) return entry.spec.kind == step_kind::on_failure;
    return entry.is_delivery() || entry.spec.kind != step_kind::signal;
  };
  while (!entries.empty() && !is_needed(entries.back())) entries.pop_back();
  if (!entries.empty()) entries.back().is_unfinished = true;
  carry_out(code, std::move(entries));
  history_.save();
  // This message waits in the place of the one that was taken. It lists the problem, and wakes the run under a new program.
  wake_later();
}

void run_turn::begin_history(value_ptr input, std::uint64_t key_seed) {
  expects(history_.unsent.empty(), "no unsent step is lost with its history");
  steps_.forget_closing();
  history_.clear();
  run_.nonce = random_id_in_turn(turn_.context().node);
  run_.key_state = key_seed;
  history_.append(
      {.at = event_time(),
       .spec = {.input = std::move(input), .receiver = sender_of_user(user_in_sender(run_.starter))},
       .resumes_losers = true});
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
  if (id.what == role::cancellation) return on_deferred_cancellation();
  if (id.what == role::attempt) return on_attempt(id);
  if (id.nonce != run_.nonce) return;
  if (run_.begins_at != 0) return step == 0 && !is_reply_only ? end_delay() : void();
  if (run_.state == run_state::running && !is_overdue && !history_.closing.find(step)) {
    const bool is_due = text_property(turn_.message().properties(), property::type) == requests::due_type;
    // A reminder comes after all messages of its own millisecond.
    if (is_due && horizon_ != 0) ++horizon_;
    bool was_open = false;
    const auto end_step = [&](run_code& code) {
      const auto* const open = code.find_open(step);
      was_open = open != nullptr;
      if (!was_open || open->kind == step_kind::on_cancel || !may_end(*open)) return advance(code);
      if (is_due) return on_due(code, step);
      if (try_deliver(code, step, outcome_of_reply(*open), horizon_ != 0 ? clock_.date_of(horizon_) : 0))
        advance(code);
    };
    is_due ? with_execution(end_step) : with_execution_for_outcome(end_step);
    // Otherwise, an earlier event or changed code may have ended the step in this turn.
    if (was_open || is_waiting() || id.nonce != run_.nonce) return;
  }
  if (const auto closing = history_.closing.find(step))
    return may_end(closing->spec) ? on_late_reply(*closing, is_overdue) : void();
  if (is_reply_only) return;
  if (run_.has_ended() && step == 0) return forget_if_due();
  if (run_.state == run_state::compensating && history_.closing.empty() && step == run_.step_count)
    return end_compensation(outcome_of_reply({step_kind::compensate}));
  if ((host_ != nullptr || run_.had_unknown_outcome) && step != 0) on_reply_after_unknown(step);
}

void run_turn::forget_if_due() {
  if (run_.has_failed_compensation || !run_.callers.empty()) return;
  const auto owed = undo_in_doubt();
  const auto retention = owed.empty() ? workflow_.retention : std::max(workflow_.retention, doubt_retention);
  // The reminder of a continuation may arrive after a cancellation.
  const auto left = std::chrono::milliseconds{run_.ended_at - turn_.now()} + retention;
  if (left.count() > 0) return turn_.remind_step(run_reminder, left, steps_.correlation_of(0));
  if (!owed.empty())
    turn_.context().node.log(log_severity::warning,
                             "the run " + in_quotes(turn_.self()) + " is forgotten, but " + run_.warning);
  turn_.forget();
}

void run_turn::on_resend() {
  const auto first = history_.unsent.first_after(0);
  if (!first) return;
  steps_.resend();
  history_.save();
  if (run_.state == run_state::running) return with_execution([this](run_code& code) { advance(code); });
  if (!steps_.gets_reply(first->spec)) end_compensation({});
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
    const auto* const call = closing.spec.kind == step_kind::function && functions_ != nullptr
                                 ? &call_of(steps_.correlation_of(closing.step), closing.step)
                                 : nullptr;
    const bool has_result =
        call != nullptr && call->attempts.pending().what == calls::decision::type::succeed;
    return close_step(
        closing,
        {step_end::unknown, has_result ? call->result() : nullptr,
         closing.spec.kind == step_kind::call    ? "it had not ended when the activity's time limit passed"
         : closing.spec.kind == step_kind::child ? "a promotion, restore or recovery has lost the child"
                                                 : "it had not ended a minute after it was withdrawn"});
  }
  if (type != requests::withdrawn_type) return close_step(closing, outcome_of_reply(closing.spec));
  close_step(closing, requests::options::of(properties).is_unconfirmed
                          ? step_outcome{step_end::unknown, nullptr, std::string{unconfirmed_reason}}
                          : step_outcome{step_end::withdrawn});
}

void run_turn::close_step(const history_entry& closing, step_outcome how) {
  // The entry means nothing to the code, which therefore needs no replay.
  auto* const kept = static_cast<kept_execution*>(turn_.memory().get());
  if (kept != nullptr && kept->entry_count == run_.entry_count) ++kept->entry_count;
  const bool is_overdue = how.end == step_end::unknown;
  steps_.close(closing, std::move(how));
  if (run_.state == run_state::compensating) {
    compensate_next();
  } else if (run_.has_ended()) {
    if (is_overdue) note_unresolved();
    if (!run_.callers.empty()) turn_.remind_step(run_reminder, workflow_.retention, steps_.correlation_of(0));
    tell_callers();
  }
  history_.save();
}

step_outcome run_turn::outcome_of_reply(const step_spec& spec) const {
  const auto& reply = turn_.message();
  const auto type = text_property(reply.properties(), property::type).value_or("");
  const auto failed = [type](std::string why) {
    const bool is_status =
        type.starts_with("posthorn.") && type != requests::done_type && type != requests::result_type;
    return step_outcome{.end = step_end::failed, .reason = std::move(why), .is_handled = !is_status};
  };
  if (type == requests::due_type) return outcome_at_deadline(spec);
  if (type == error_reply_type) {
    const auto given = requests::options::of(reply.properties());
    return {.end = step_end::failed,
            .reason = error_in(reply),
            .is_refusal = given.is_refused || given.is_refused_repeat,
            .is_repeat = given.is_refused_repeat,
            .is_exception = quotes_exception(reply)};
  }
  if (turn_.context().kind.reads_only_json() && spec.kind != step_kind::compensate &&
      type != requests::done_type) {
    const auto body = reply.body();
    if (body.size() > run_host::value_size_max ||
        !is_valid_json({reinterpret_cast<const char*>(body.data()), body.size()}, json_nesting_max))
      return failed(in_quotes(spec.name) + " sent a reply that is not JSON, or is too large for a worker");
    return {step_end::done, std::make_shared<const value>(json_value_of(requests::result_type, body))};
  }
  if (spec.result_type == 0) return {};
  if (type == requests::done_type)
    return failed(in_quotes(spec.name) + " handled the request, but did not reply");
  const auto schema = find_type(turn_.context().kind, spec.result_type).value();
  if (!type.empty() && type != requests::result_type && type != type_text(spec.result_type) &&
      type != struct_name(schema)) {
    return failed(in_quotes(spec.name) + " replied with " + in_quotes(readable_type(type)) + ", not with " +
                  struct_name(schema));
  }
  try {
    value result{spec.result_type, flat_body(schema, reply.body(), turn_.format(), unknown_fields_of(reply))};
    check_size(result);
    return {step_end::done, std::make_shared<const value>(std::move(result))};
  } catch (const unreadable_message& e) {
    return failed(in_quotes(spec.name) + " sent an unreadable reply: " + e.what());
  }
}

void run_turn::advance(run_code& code, unsigned events_max) {
  std::optional<step_outcome> ending;
  for (unsigned delivered = 0;; ++delivered) {
    ending = code.ending();
    if (code.continuation() && code.continuation()->type != workflow_.input_type)
      code.stop("continue_as_new needs the workflow's own type of input");
    take_attributes(code);
    carry_out(code, code.take_new_entries());
    if (ending || code.continuation() || events_max == 0) break;
    auto event = next_event(code);
    if (event.step == 0) break;
    // The number of kept messages has a limit, but code may set one deadline in the past after the other.
    if (delivered >= events_max && (host_ != nullptr || !event.message.content)) {
      wake_later();
      break;
    }
    if (!try_deliver(code, std::move(event))) return;
  }
  if (auto progress = code.take_progress()) run_.progress = std::move(progress);
  if (!ending && !code.continuation()) return;
  // A send must not get lost with the end of its run.
  for (auto one = history_.unsent.first_after(0); one; one = history_.unsent.first_after(one->step)) {
    if (!has_outcome(one->spec.kind) || one->spec.is_detached) return steps_.send_omitted();
  }
  const bool has_failed = ending && ending->end != step_end::done;
  if (run_.is_cleaning_up()) return end_cleanup(has_failed ? "failed: " + ending->reason : "");
  if (has_failed) return fail(ending->reason);
  if (code.open_count() != 0) steps_.withdraw_all(history_.read());
  if (ending) {
    run_.result = ending->result;
    return end(run_state::completed);
  }
  return_signals(code.unread_signals());
  continue_as_new(code.continuation());
}

void run_turn::take_attributes(run_code& code) {
  const auto changes = code.take_attributes();
  if (changes.empty()) return;
  auto changed = with_changes(run_.attributes, changes);
  if (!changed) code.stop(changed.error().text);
  run_.attributes = std::move(*changed);
}

void run_turn::return_signals(const std::set<std::uint32_t>& steps) {
  if (steps.empty()) return;
  const auto entries = history_.read();
  const auto states = states_of(entries);
  for (auto end = entries.rbegin(); end != entries.rend(); ++end) {
    if (end->is_delivery() && end->outcome.result && steps.contains(end->step) &&
        states.at(end->step - 1).start->spec.kind == step_kind::signal)
      history_.signals.push_front(*end->outcome.result, {});
  }
}

void run_turn::continue_as_new(value_ptr input) {
  fail_unanswered("continued as new");
  history_.keep_first_input();
  ++run_.continuations;
  begin_history(std::move(input), run_.key_state);
  run_.release.clear();
  turn_.remind_step(run_reminder, {}, steps_.correlation_of(0));
}

void run_turn::write_output(history_entry& start) {
  const auto input = std::exchange(start.spec.input, nullptr);
  const std::string_view json{reinterpret_cast<const char*>(input->body.data()), input->body.size()};
  const auto& kind = turn_.context().kind;
  if (const auto why = problem_of_write(kind.name, kind.outputs, start.spec.name, json); !why.empty())
    stop_without_code(why);
  outputs::write_final(turn_, start.spec.name, json, {start.step, run_.continuations});
}

void run_turn::carry_out(run_code& code, std::vector<history_entry> entries) {
  std::set<std::uint32_t> ended;
  for (const auto& entry : entries) {
    if (entry.what == history_entry::event::ended && !entry.is_delivery()) ended.insert(entry.step);
  }
  const bool ends_run = code.has_ended() && !code.has_stopped();
  for (auto& entry : entries) {
    if (entry.what == history_entry::event::ended) {
      steps_.end(std::move(entry));
      continue;
    }
    if (entry.what == history_entry::event::noted) {
      history_.append(entry);
      continue;
    }
    if (entry.spec.kind == step_kind::write) write_output(entry);
    const auto time_of_code = entry.at;
    steps_.address(entry);
    // The code has computed a deadline from this time, and a replay must compute the same.
    if (is_resumable(entry.spec.kind) && is_in_cpp_worker()) entry.spec.started_at = entry.at = time_of_code;
    history_.append(entry);
    if (entry.spec.kind == step_kind::answer) send_answer(entry.spec);
    if (auto* const open = code.find_open(entry.step)) {
      open->receiver = entry.spec.receiver;
      open->call_id = entry.spec.is_function() ? entry.spec.call_id : open->call_id;
      open->due_on_clock = entry.spec.due_on_clock;
      first_deadline_ = std::min(first_deadline_, clock_.deadline_of(*open));
    }
    // A call or a child that is withdrawn in the turn of its start is never sent, because a retry could not repeat it safely.
    if (entry.spec.is_cancellable() && (ends_run || ended.contains(entry.step))) {
      steps_.omit(std::move(entry));
    } else {
      steps_.send(entry);
    }
  }
}

}  // namespace posthorn::workflows
