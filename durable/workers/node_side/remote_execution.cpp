#include "durable/workers/node_side/remote_execution.hpp"

#include "base/readable_text.hpp"
#include "durable/turns/failures.hpp"
#include "durable/workflows/step_states.hpp"

#include <algorithm>

namespace posthorn::workers {

using workflows::history_entry;

run_question run_question::for_replay(std::vector<history_entry> history, bool is_probe) {
  std::uint64_t fingerprint = is_probe ? 1 : 0;
  for (const auto& entry : history) fingerprint = fingerprint_of(fingerprint, entry);
  return {fingerprint, std::make_shared<const std::vector<history_entry>>(std::move(history)), is_probe};
}

run_question run_question::for_event(const execution_place& previous, const history_entry& event) {
  return {.fingerprint = fingerprint_of(previous.grant, event), .event = &event, .previous = previous};
}

bool remote_execution::try_replay(std::vector<history_entry> history, std::int64_t now) {
  const auto question = run_question::for_replay(std::move(history), is_probe_);
  const auto& entries = question.history;
  const auto* const answer = ask_(question);
  if (answer == nullptr) return false;
  for (const auto& step : workflows::states_of(*entries)) {
    now_.step_count = step.start->step;
    if (step.is_open() || step.is_held) open_.emplace(step.start->step, step.start->spec);
  }
  matched_ = std::min(answer->result.matched.value_or(SIZE_MAX), entries->size());
  take(*answer, now);
  return true;
}

bool remote_execution::try_deliver(history_entry event) {
  const auto now = event.at;
  // Code that has ended may still wait for its sends to leave.
  if (now_.has_ended) {
    event.since = 0;
    add(std::move(event));
    return true;
  }
  const auto* const answer = ask_(run_question::for_event(now_.place, event));
  if (answer == nullptr) return false;
  // The code has not seen the event, so its message has to stay.
  if (answer->result.matched) throw_stopped(answer->result.stop_reason);
  // The history has to get the time that the code has seen. A worker of 0.4 has seen none.
  event.since = event.since == 0 ? 0 : std::min(answer->result.since, event.at);
  add(std::move(event));
  take(*answer, now);
  return true;
}

void remote_execution::take(run_answer answer, std::int64_t now) {
  auto& result = answer.result;
  now_.place = std::move(answer.place);
  now_.ending = std::move(result.ending);
  now_.continuation = std::move(result.continuation);
  now_.unread_signals = std::move(result.unread_signals);
  now_.has_ended = result.has_ended;
  if (result.progress) now_.progress = std::move(result.progress);
  for (auto& [name, text] : result.attributes) now_.attributes[name] = std::move(text);
  for (auto& note : result.notes) add_note(std::move(note));
  for (auto& entry : result.entries) {
    if (entry.at == 0) entry.at = now;
    add(std::move(entry));
  }
  if (!result.stop_reason.empty()) stop(result.stop_reason);
}

void remote_execution::add_note(history_entry note) {
  if (note.step > now_.step_count)
    stop("the worker's result is invalid: it has a note for step " + std::to_string(note.step));
  // Most notes belong to the event, and so need no entry of their own.
  if (!new_entries_.empty() && new_entries_.back().is_delivery() && new_entries_.back().step == note.step) {
    new_entries_.back().note = std::move(note.note);
  } else {
    new_entries_.push_back(std::move(note));
  }
}

void remote_execution::add(history_entry entry) {
  const bool is_start = entry.what == history_entry::event::started;
  if (is_start ? entry.step != now_.step_count + 1 : !open_.contains(entry.step))
    stop("the worker's result is invalid: it cannot " + std::string{is_start ? "start" : "withdraw"} +
         " step " + std::to_string(entry.step));
  if (is_start) {
    ++now_.step_count;
    entry.spec.started_at = entry.at;
    if (has_outcome(entry.spec.kind)) open_.emplace(entry.step, entry.spec);
  } else {
    entry.spec = closed_.insert(open_.extract(entry.step)).position->second;
  }
  new_entries_.push_back(std::move(entry));
}

workflows::step_spec* remote_execution::find_open(std::uint32_t step) {
  const auto found = open_.find(step);
  return found == open_.end() ? nullptr : &found->second;
}

void remote_execution::each_open(
    const std::function<void(std::uint32_t step, const workflows::step_spec&)>& visit) const {
  for (const auto& [step, spec] : open_) visit(step, spec);
}

void remote_execution::stop(const std::string& why) {
  has_stopped_ = true;
  throw_stopped(why);
}

void remote_execution::throw_stopped(const std::string& why) const {
  throw run_stopped{"the run " + in_quotes(name_) + " has stopped: " + why};
}

void remote_execution::set_checkpoint() {
  checkpoint_ = now_;
  closed_.clear();
}

void remote_execution::restore_checkpoint() {
  now_ = checkpoint_;
  open_.merge(closed_);
  open_.erase(open_.upper_bound(now_.step_count), open_.end());
  new_entries_.clear();
}

}  // namespace posthorn::workers
