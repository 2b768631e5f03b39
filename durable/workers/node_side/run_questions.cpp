#include "durable/workers/node_side/run_questions.hpp"

#include "broker/interfaces/upgrade_gate.hpp"
#include "broker/node_context.hpp"
#include "durable/encoding/known_types.hpp"

namespace posthorn::workers {

namespace {

// Until then, all messages of the run keep their order. After it, a cancellation can pass those that need the code.
constexpr std::chrono::seconds run_patience{1};
// The worker measures the timeout of the code, and has this long to report that it hangs.
constexpr std::chrono::seconds report_time{2};
// This many tasks in a row without a result stop the run.
constexpr unsigned unanswered_max = 10;

// The node needs these schemas to read the replies.
void check_result_types(const actor_kind& kind, const run_result& result) {
  for (const auto& entry : result.entries) {
    if (const auto type = entry.spec.result_type;
        type != 0 && has_effect(entry.spec.kind) && !find_type(kind, type))
      throw invalid_item{"its manifest lacks the type " + type_text(type) + " of step " +
                         std::to_string(entry.step)};
  }
}

}  // namespace

const run_answer* run_questions::ask(const run_question& question, const workflows::run_history& history,
                                     const std::string& release) {
  if (const auto known = answers_.find(question.fingerprint); known != answers_.end()) {
    was_answered_ = true;
    auto& result = known->second.result;
    // A worker in TypeScript or Python names the line at which the code hangs.
    if (result.has_hung && !std::exchange(is_poison_, true) &&
        (losses_ >= losses_max || channel_.kind().manifest.is_capnp))
      result.stop_reason += workflows::last_step_in_words(history);
    return &known->second;
  }
  if (is_open() && (is_slow_ || asked_ == question.fingerprint)) return nullptr;
  channel_.finish(grant_);
  auto entries = question.history;
  if (std::exchange(needs_history_, false) && !entries)
    entries = std::make_shared<const std::vector<workflows::history_entry>>(history.read());
  submit(question, entries, history.record.traceparent, release);
  return nullptr;
}

void run_questions::ask_ahead(const run_question& question, std::string_view traceparent) {
  expects(is_idle(), "only the first question for a message precedes its turn");
  submit(question, question.history, traceparent, {});
}

void run_questions::submit(const run_question& question, const history_ptr& entries,
                           std::string_view traceparent, const std::string& release) {
  auto task = channel_.new_task("run");
  pages_ = {entries, 0, entries ? entries->size() : 0, channel_.kind().manifest.is_capnp};
  if (entries) {
    pages_.add_page(task);
  } else {
    task.head["previous"] = grant_text(question.previous.grant);
  }
  if (question.event != nullptr) task.head["event"] = entry_fields(*question.event, task, pages_.is_capnp);
  if (!traceparent.empty()) task.head["traceparent"] = traceparent;
  if (question.is_probe) task.head["probe"] = true;
  // A member of 0.5.0 would not pass the rules of a step on to the next worker.
  if (is_upgraded_everywhere(channel_.actor.node.schema)) task.head["rules"] = 1;
  auto spec = channel_.new_spec(lane::turns);
  spec.release = question.event != nullptr ? question.previous.release : release;
  spec.preferred = question.previous.worker;
  spec.isolated = isolation_after(losses_);
  spec.patience = run_patience;
  if (spec.timeout.count() != 0) spec.timeout += report_time;
  spec.needs_worker_now = true;
  asked_ = question.fingerprint;
  grant_ = channel_.submit(std::move(spec), std::move(task));
}

void run_questions::on_event(task_event& event) {
  using type = task_event::type;
  if (event.grant != grant_) return;
  if (is_item(event, "read")) return channel_.answer(event, [this](item& value) { pages_.add_page(value); });
  is_slow_ = event.what == type::slow;
  if (is_slow_) return;
  const bool had_history = std::exchange(pages_, {}).entries != nullptr;
  channel_.finish(grant_);
  if (is_item(event, "result")) return take_result(event);
  // The worker that gets the next task is unlikely to have the execution.
  needs_history_ = true;
  if (event.what == type::lost) return ++losses_ >= losses_max ? stop(channel_.report_poison()) : void();
  if (event.what == type::interrupted || (event.what == type::item && !had_history)) return;
  if (++empty_tasks_ >= unanswered_max)
    return stop("workers have given no result for its code " + std::to_string(unanswered_max) + " times");
  if (event.what != type::item) return;
  // Changed code goes beyond the history, so the node has to record that before the event.
  answers_.clear();
  channel_.actor.memory.reset();
}

run_answer run_questions::answer_in(const task_event& event) const {
  auto result = run_result_in(fields{event.content}, channel_.kind().manifest.is_capnp);
  check_result_types(*channel_.actor.kind, result);
  return {std::move(result), {event.grant, event.worker, event.release}};
}

bool run_questions::add_answer(std::uint64_t fingerprint, const task_event& event) {
  try {
    return !is_open() && answers_.emplace(fingerprint, answer_in(event)).second;
  } catch (const invalid_item&) {
    return false;  // The result of the `run` task then stops the run, and gives the reason.
  }
}

void run_questions::take_result(const task_event& event) {
  try {
    answers_.emplace(asked_, answer_in(event));
  } catch (const invalid_item& invalid) {
    stop(invalid_result(invalid));
  }
}

void run_questions::stop(std::string why) {
  answers_.emplace(
      asked_, run_answer{{.stop_reason = std::move(why), .matched = 0, .has_hung = losses_ >= losses_max}});
}

void run_questions::clear() {
  channel_.finish(grant_);
  answers_.clear();
  pages_ = {};
  losses_ = empty_tasks_ = 0;
  is_slow_ = needs_history_ = was_answered_ = is_poison_ = false;
}

}  // namespace posthorn::workers
