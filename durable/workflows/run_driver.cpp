#include "durable/workflows/run_driver.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/interfaces/upgrade_gate.hpp"
#include "broker/node_context.hpp"
#include "durable/outputs/turn_outputs.hpp"
#include "durable/turns/message_handler.hpp"
#include "durable/workflows/run_events.hpp"
#include "durable/workflows/run_senders.hpp"
#include "durable/workflows/step_states.hpp"
#include "durable/workflows/unread_messages.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>
#include <map>
#include <set>

namespace posthorn::workflows {

void run_driver::start_code() { use_execution(nullptr, /*is_new=*/true, /*catches_up=*/false); }

void run_driver::resume() {
  use_execution([this](run_code& code) { advance(code); }, /*is_new=*/false, /*catches_up=*/false);
}

bool run_driver::keep_message(step_kind kind, const value& message) {
  check_size(turn_.context().kind, message);
  const bool is_update = kind == step_kind::update;
  const auto limit = is_update ? updates_max : signals_max;
  if ((is_update ? run_.update_count + run_.unanswered_count : run_.signal_count) >= limit) {
    const auto why = std::to_string(limit) + (is_update ? " updates" : " signals") +
                     " already wait for the run " + in_quotes(turn_.self());
    is_update ? callers_.decline(why) : turn_.reject(why);
    return false;
  }
  const auto caller = is_update ? turn_.defer() : reply_address{};
  history_.inbox_of(kind).push_back(message, caller.to.empty() ? "" : caller.text(), sender_of_message(turn_),
                                    horizon_);
  return true;
}

void run_driver::offer_messages() {
  if (run_.state != run_state::running || run_.begins_at != 0) return history_.save();
  resume();
}

bool run_driver::end_step(std::uint32_t step, const std::function<bool(const step_spec&)>& may_end) {
  const bool is_due = text_property(turn_.message().properties(), property::type) == requests::due_type;
  // A reminder comes after all messages of its own millisecond.
  if (is_due && horizon_ != 0) ++horizon_;
  bool was_open = false;
  const auto work = [&](run_code& code) {
    was_open = is_due && release_held(code, step);
    if (was_open) return;
    const auto* const open = find_running(code, step);
    was_open = open != nullptr;
    if (!was_open || open->kind == step_kind::on_cancel || !may_end(*open)) return advance(code);
    if (is_due) return on_due(code, step);
    deliver(code, step, outcome_of_reply(turn_.context().kind, turn_.message(), *open),
            horizon_ != 0 ? clock_.date_of(horizon_) : 0);
  };
  use_execution(work, /*is_new=*/false, /*catches_up=*/!is_due);
  return was_open;
}

const step_spec* run_driver::find_running(run_code& code, std::uint32_t step) const {
  return history_.undoing.find(step) ? nullptr : code.find_open(step);
}

bool run_driver::release_held(run_code& code, std::uint32_t step) {
  if (!history_.undoing.find(step) || code.find_open(step) == nullptr || history_.closing.find(step) ||
      history_.undoing.find(step + 1))
    return false;
  const auto entries = history_.read();
  deliver(code, step, states_of(entries).at(step - 1).end->outcome, 0);
  return true;
}

void run_driver::with_execution_for_outcome(const std::function<void(run_code&)>& work) {
  use_execution(work, /*is_new=*/false, /*catches_up=*/true);
}

void run_driver::deliver(run_code& code, std::uint32_t step, step_outcome how, std::int64_t since) {
  if (try_deliver(code, step, std::move(how), since)) advance(code);
}

void run_driver::use_execution(const std::function<void(run_code&)>& work, bool is_new, bool catches_up) {
  if (run_.is_finishing) {
    finish();
    return history_.save();
  }
  auto& memory = turn_.memory();
  if (!memory) memory = std::make_shared<kept_execution>();
  const auto kept = std::static_pointer_cast<kept_execution>(memory);
  // A later message must not overtake the one that waits.
  if (!kept->stop_reason.empty()) throw run_stopped{kept->stop_reason};
  if (const auto crash = turn_.context().when.crash; !crash.empty())
    stop_without_code(std::string{crash} + last_step_in_words(history_));
  if (host_ != nullptr && !is_new && host_->is_behind()) return turn_.set_wait(turn_wait::parked);
  const bool replays = !kept->fits(run_);
  auto code = std::move(kept->code);
  const auto nonce = run_.nonce;
  const auto entry_count = run_.entry_count;
  const auto first_deadline = first_deadline_ = replays ? 0 : kept->first_deadline;
  const auto goes_on = [&] {
    return run_.state == run_state::running && run_.nonce == nonce && !run_.is_finishing;
  };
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
void run_driver::record_before_stop(run_code& code) {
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

void run_driver::advance(run_code& code, unsigned events_max) {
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
  if (run_.is_cleaning_up()) return ending_.end_cleanup(has_failed ? "failed: " + ending->reason : "");
  if (has_failed) return ending_.fail(ending->reason);
  if (code.open_count() != 0 || run_.had_unknown_outcome) {
    const auto entries = history_.read();
    if (code.open_count() != 0) steps_.withdraw_all(entries);
    if (std::ranges::any_of(entries, [](const auto& one) { return one.spec.is_undone_early; }))
      undos_.undo_unkept();
  }
  if (!ending || is_upgraded_everywhere(turn_.context().node.schema)) return_signals(code.unread_signals());
  if (ending) {
    run_.result = ending->result;
  } else {
    run_.next_input = code.continuation();
  }
  run_.is_finishing = true;
  finish();
}

void run_driver::finish() {
  if (!history_.undoing.empty()) return;
  if (run_.next_input && (run_.had_unknown_outcome || run_.is_undo_stuck)) {
    ending_.note_unresolved();
    if (run_.is_undo_stuck) return;
  }
  run_.is_finishing = false;
  if (!run_.next_input) return ending_.end(run_state::completed);
  continue_as_new(std::exchange(run_.next_input, nullptr));
}

void run_driver::take_attributes(run_code& code) {
  const auto changes = code.take_attributes();
  if (changes.empty()) return;
  auto changed = with_changes(run_.attributes, changes);
  if (!changed) code.stop(changed.error().text);
  run_.attributes = std::move(*changed);
}

void run_driver::carry_out(run_code& code, std::vector<history_entry> entries) {
  std::set<std::uint32_t> ended;
  for (const auto& entry : entries) {
    if (entry.what == history_entry::event::ended && !entry.is_delivery()) ended.insert(entry.step);
  }
  const bool ends_run = code.has_ended() && !code.has_stopped();
  const bool is_upgraded = is_upgraded_everywhere(turn_.context().node.schema);
  bool has_unkept = false;
  std::uint32_t rank = 0;
  for (auto& entry : entries) {
    if (!entry.note.empty()) dead_letter_if_skipped(turn_, history_, entry);
    if (entry.what == history_entry::event::ended) {
      has_unkept = has_unkept || (entry.spec.has_undo && !entry.is_delivery());
      steps_.end(std::move(entry));
      continue;
    }
    if (entry.what == history_entry::event::noted) {
      history_.append(entry);
      continue;
    }
    if (entry.spec.kind == step_kind::write) write_output(entry);
    // Waits that begin between the same two events share a rank, so that they get their messages in order.
    if (is_upgraded && reads_inbox(entry.spec.kind)) {
      if (rank == 0) rank = entry.step;
      entry.spec.rank = rank;
    }
    entry.spec.unwinds = entry.spec.unwinds && is_upgraded;
    entry.spec.is_undone_early =
        is_upgraded && entry.spec.has_undo && !entry.spec.reconciles && !run_.is_cleaning_up();
    const auto time_of_code = entry.at;
    steps_.address(entry);
    // The code has computed a deadline from this time, and a replay must compute the same.
    if (is_resumable(entry.spec.kind) && is_in_cpp_worker()) entry.spec.started_at = entry.at = time_of_code;
    history_.append(entry);
    if (entry.spec.kind == step_kind::answer) callers_.send_answer(entry.spec);
    if (auto* const open = code.find_open(entry.step)) {
      open->receiver = entry.spec.receiver;
      open->call_id = entry.spec.is_function() ? entry.spec.call_id : open->call_id;
      open->due_on_clock = entry.spec.due_on_clock;
      open->rank = entry.spec.rank;
      first_deadline_ = std::min(first_deadline_, clock_.deadline_of(*open));
    }
    // A call or a child that is withdrawn in the turn of its start is never sent, because a retry could not repeat it safely.
    if (entry.spec.is_cancellable() && (ends_run || ended.contains(entry.step))) {
      steps_.omit(std::move(entry));
    } else {
      steps_.send(entry);
    }
  }
  if (has_unkept) undos_.undo_unkept();
}

void run_driver::write_output(history_entry& start) {
  const auto input = std::exchange(start.spec.input, nullptr);
  const std::string_view json{reinterpret_cast<const char*>(input->body.data()), input->body.size()};
  const auto& kind = turn_.context().kind;
  if (const auto why = problem_of_write(kind.name, kind.outputs, start.spec.name, json); !why.empty())
    stop_without_code(why);
  outputs::write_final(turn_, start.spec.name, json, {start.step, run_.continuations});
}

void run_driver::return_signals(const std::set<std::uint32_t>& steps) {
  if (steps.empty()) return;
  const auto entries = history_.read();
  const auto states = states_of(entries);
  for (auto end = entries.rbegin(); end != entries.rend(); ++end) {
    if (end->is_delivery() && end->outcome.result && steps.contains(end->step) &&
        states.at(end->step - 1).start->spec.kind == step_kind::signal)
      history_.signals.push_front(*end->outcome.result, {});
  }
}

void run_driver::continue_as_new(value_ptr input) {
  callers_.fail_unanswered("continued as new");
  history_.keep_first_input();
  ++run_.continuations;
  begin_history(std::move(input), run_.key_state);
  run_.release.clear();
  turn_.remind_step(run_reminder, {}, steps_.correlation_of(0));
}

run_driver::waiting_event run_driver::next_event(const run_code& code) {
  auto message = next_message(code);
  // The message of an attempt may be older than the kept ones.
  horizon_ = std::max(horizon_, message.time);
  auto deadline = next_deadline(code);
  const bool is_message_first = message.step != 0 && (deadline.step == 0 || message.time <= deadline.time);
  return is_message_first ? std::move(message) : std::move(deadline);
}

run_driver::waiting_event run_driver::next_message(const run_code& code) {
  waiting_event out;
  if (run_.signal_count + run_.update_count == 0) return out;
  std::map<std::pair<step_kind, std::uint64_t>, message_reader> readers;
  code.each_open([&](std::uint32_t step, const step_spec& spec) {
    if (reads_inbox(spec.kind)) readers[{spec.kind, spec.result_type}].consider(step, spec);
  });
  code.each_open([&](std::uint32_t step, const step_spec& spec) {
    if (!reads_inbox(spec.kind) || readers.at({spec.kind, spec.result_type}).step != step) return;
    if (out.step != 0 && has_defect("signals_by_step")) return;
    auto first = history_.inbox_of(spec.kind).first_of(spec.result_type);
    if (first.content && (out.step == 0 || first.precedes(out.message)))
      out = {step, first.stored_at, std::move(first)};
  });
  return out;
}

run_driver::waiting_event run_driver::next_deadline(const run_code& code) {
  // This saves a run with thousands of open steps from visiting them in each turn.
  if (horizon_ <= first_deadline_ && due_step_ == 0) return {};
  waiting_event out{.time = INT64_MAX};
  code.each_open([&](std::uint32_t step, const step_spec& spec) {
    auto time = has_defect("deadlines_by_reminder") ? INT64_MAX : clock_.deadline_of(spec);
    if (step == due_step_) time = std::min(time, horizon_ - 1);
    if (time < out.time && !history_.undoing.find(step)) out = {step, time};
  });
  first_deadline_ = out.time;
  return out.time < horizon_ ? out : waiting_event{};
}

bool run_driver::try_deliver(run_code& code, waiting_event event) {
  const auto& spec = *code.find_open(event.step);
  const auto since = event.time > 0 ? clock_.date_of(event.time) : run_.last_since;
  if (!event.message.content) return try_deliver(code, event.step, outcome_at_deadline(spec), since);
  history_.inbox_of(spec.kind).take(event.message);
  history_.keep_caller(event.step, event.message.caller);
  return try_deliver(code, event.step, {step_end::done, std::move(event.message.content)}, since);
}

bool run_driver::try_deliver(run_code& code, std::uint32_t step, step_outcome how, std::int64_t since) {
  // Code that has ended does not get a success either.
  const bool is_kept = how.end == step_end::done && !code.has_ended() && !code.continuation();
  if (!is_kept && code.find_open(step)->has_undo && undos_.try_hold(step, how)) return true;
  return code.try_deliver(end_event(run_, step, std::move(how), event_time(), since));
}

void run_driver::on_due(run_code& code, std::uint32_t step) {
  // Code that has ended gets no more events. But its sends may wait behind this step.
  if (code.has_ended() || code.continuation())
    return deliver(code, step, outcome_at_deadline(*code.find_open(step)), 0);
  if (horizon_ == 0) horizon_ = clock_.now() + 1;
  due_step_ = step;
  advance(code);
  due_step_ = 0;
  // Earlier events have used up this turn.
  if (!is_waiting() && run_.state == run_state::running && find_running(code, step) != nullptr)
    turn_.post_step(turn_.correlation_id().value_or(""));
}

}  // namespace posthorn::workflows
