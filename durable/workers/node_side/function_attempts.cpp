#include "durable/workers/node_side/function_attempts.hpp"

#include "broker/node_context.hpp"
#include "durable/activities/running_call.hpp"
#include "durable/kinds/kind_metrics.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/turns/stop_times.hpp"
#include "durable/workflows/step_heartbeats.hpp"
#include "durable/workflows/step_states.hpp"
#include "mailbox/message/outbox_ids.hpp"

#include <algorithm>

namespace posthorn::workers {

namespace {

// Outside systems store these keys, so the function must never change.
std::string key_of_function(const std::string& run, const workflows::step_spec& spec) {
  expects(spec.call_id != 0, "a function has a call id");
  return grant_text(lasting_hash(run)) + grant_text(spec.call_id);
}

// The time that a worker gives for the end of a step may be this many milliseconds old.
constexpr std::int64_t advance_age_max = 10'000;

void add_undone_step(const std::string& run, const workflows::step_state& step, item& task) {
  if (step.start->spec.is_function()) task.head["stepKey"] = key_of_function(run, step.start->spec);
  const auto* const last = step.is_late_success() ? step.late : step.end;
  if (last != nullptr && last->outcome.result)
    task.head["stepResult"] = task.add_body(last->outcome.result->body);
}

}  // namespace

function_attempts::function_attempts(task_channel& channel, std::vector<sequence_range>& unparked)
    : channel_{channel},
      unparked_{unparked},
      inherited_{std::max(channel.actor.epochs->used(), sequence{channel.actor.port.last_sequence})},
      inherited_stop_{latest_stop(channel.actor.node, channel.actor.epochs)} {}

workflows::function_call& function_attempts::call_of(const std::string& id, sequence at, std::uint32_t step,
                                                     const workflows::run_history& history) {
  auto found = functions_.find(id);
  if (found == functions_.end()) {
    auto& node = channel_.actor.node;
    auto earlier = history.attempts_of(step);
    // The actor stays awake after an attempt was overdue, so this one belongs to an earlier leader or process.
    if (std::exchange(earlier.overdue, 0) != 0) earlier.stop_by = std::max(earlier.stop_by, inherited_stop_);
    found = functions_.try_emplace(id, node, tasks_, earlier).first;
    found->second.attempts.state.rules.stop_time = stop_time_of(node);
  }
  if (at <= inherited_) found->second.attempts.state.on_unseen_attempt(inherited_stop_);
  return found->second;
}

std::function<void()> function_attempts::waker() {
  if (!is_woken_) is_woken_ = std::make_shared<std::atomic<bool>>(false);
  return [is_woken = is_woken_, run = channel_.actor.port.weak_from_this()] {
    if (!is_woken->exchange(true)) wake_queue(run);
  };
}

void function_attempts::poll() {
  if (!is_woken_ || !is_woken_->exchange(false)) return;
  for (auto& [id, own] : functions_) {
    own.attempts.update();
    if (!own.attempts.state.is_running()) unpark(own);
  }
}

history_pages function_attempts::pages_for(const request& what) {
  const auto& run = what.history.record;
  auto entries = shared_history_.lock();
  if (!entries || shared_nonce_ != run.nonce || shared_steps_ < what.spec.function_step ||
      what.spec.undoes != 0) {
    shared_history_ = entries =
        std::make_shared<const std::vector<workflows::history_entry>>(what.history.read());
    shared_nonce_ = run.nonce;
    shared_steps_ = run.step_count;
  }
  // The code runs on until it waits, and must get the values that it has recorded until then.
  const auto start = std::ranges::find(*entries, what.spec.function_step, &workflows::history_entry::step);
  const auto end = std::find_if(start, entries->end(), [](const auto& entry) {
    return entry.is_delivery() || entry.outcome.reason == workflows::run_ended_reason ||
           entry.spec.kind == workflows::step_kind::compensate;
  });
  return {entries, 0, static_cast<std::size_t>(end - entries->begin())};
}

// A task without the field "heartbeatTimeout" sends no progress, which an older member would take for its result.
void function_attempts::add_heartbeats(const calls::record& so_far, const request& what, attempt& next,
                                       item& task) const {
  if (!channel_.actor.node.members_support_controls()) return;
  task.head["heartbeatTimeout"] = what.spec.options.heartbeat_timeout;
  next.last.attempt = so_far.failed + so_far.lost + 1;
  if (!so_far.may_have_effect) return;
  next.last.progress = workflows::heartbeat_of(what.turn, next.function).value_or(call_heartbeat{}).progress;
  if (!next.last.progress.empty())
    task.head["progress"] = task.add_body(std::as_bytes(std::span{next.last.progress}));
}

void function_attempts::on_progress(function& own, attempt& current, const fields& given) {
  try {
    if (given.has("body")) {
      const auto body = given.body("body");
      const std::string_view progress{reinterpret_cast<const char*>(body.data()), body.size()};
      if (const auto why = problem_of_progress(progress); !why.empty()) throw invalid_item{why};
      current.last.progress = progress;
    }
    current.last.at = given.number("at");
  } catch (const invalid_item& invalid) {
    return tasks_.on_invalid(current, invalid);
  }
  own.heartbeat = current.last;
  count_heartbeat(channel_.actor.node, channel_.actor.kind->name);
}

void function_attempts::start(const std::string& id, const request& what, calls::limit_use limit) {
  auto& own = functions_.at(id);
  own.name = what.spec.name;
  const auto& so_far = own.attempts.state.so_far();
  const auto earlier = so_far.failed + so_far.lost;
  const auto& run = channel_.actor.name;
  auto task = channel_.new_task("step");
  task.head["step"] = what.spec.function_step;
  task.head["key"] = key_of_function(run, what.spec);
  task.head["attempts"] = earlier;
  if (const auto* const trace = what.turn.context().trace) task.head["traceparent"] = trace->traceparent();
  const auto shared = std::make_shared<attempt>();
  auto& next = *shared;
  next.counts_after_stop = true;
  next.function = id;
  next.previous = what.place.grant;
  add_heartbeats(so_far, what, next, task);
  if (std::exchange(own.needs_history, false) || what.place.grant == 0) {
    next.pages = pages_for(what);
    next.pages.add_page(task);
    if (what.spec.undoes != 0)
      add_undone_step(run, workflows::states_of(*next.pages.entries).at(what.spec.undoes - 1), task);
  }
  if (next.previous != 0) task.head["previous"] = grant_text(next.previous);
  // Workflow code that ends its worker takes the function's result with it. So later attempts report that first.
  // The time of that code must not count against a time limit of the function.
  const bool has_time_limit = what.spec.limit.count() != 0 || what.spec.policy.timeout != 0 ||
                              what.spec.options.heartbeat_timeout != 0;
  if (!next.pages.entries && earlier == 0 && !has_time_limit) {
    task.head["mayAdvance"] = true;
    if (channel_.actor.node.members_support_0_5()) task.head["inOrder"] = true;
    next.advanced_step = what.spec.function_step;
  }
  auto spec = channel_.new_spec(lane::steps);
  spec.release = what.place.release;
  spec.preferred = what.place.worker;
  tasks_.start(shared, own.attempts.begin(shared, std::move(limit)), std::move(spec), std::move(task));
}

bool function_attempts::misses_execution(const task_event& event, grant_id previous) const {
  constexpr std::size_t parallel_min = 8;
  const auto found = functions_.size() >= parallel_min ? tasks_.find(event.grant) : nullptr;
  return found && static_cast<attempt&>(*found).previous == previous && is_item(event, "miss");
}

bool function_attempts::on_event(task_event& event) {
  const auto found = std::static_pointer_cast<attempt>(tasks_.find(event.grant));
  if (!found) return false;
  if (is_item(event, "read")) {
    channel_.answer(event, [&found](item& value) { found->pages.add_page(value); });
    return true;
  }
  auto& own = functions_.at(found->function);
  const bool was_open = found->end() == nullptr;
  if (event.what != task_event::type::item) {
    tasks_.on_event(*found, event);
  } else if (!is_item(event, "progress")) {
    on_item(own, *found, event);
  } else if (was_open) {
    on_progress(own, *found, fields{event.content});
  }
  using type = calls::attempt_end::type;
  if (const auto* const how = was_open ? found->end() : nullptr;
      how != nullptr && (how->what == type::failed || how->what == type::unstorable))
    count_failed_steps(channel_.actor.node.system, channel_.actor.kind->name, 1);
  own.attempts.update();
  if (was_open && own.attempts.pending().is_poison) tasks_.report_poison(channel_.actor.name, own.name);
  own.had_overdue = own.had_overdue || own.attempts.state.so_far().overdue != 0;
  unpark(own);
  return true;
}

void function_attempts::on_item(function& own, attempt& ended, const task_event& event) {
  using type = calls::attempt_end::type;
  const fields given{event.content};
  if (is_item(event, "miss") && !ended.pages.entries) {
    own.needs_history = true;
    return tasks_.on_end(ended, {type::unstarted});
  }
  if (const auto* const verdict = event.content.head.if_contains("verdict");
      verdict == nullptr || *verdict != "stopped" || given.has("advanced"))
    return tasks_.on_result(ended, given, [&] { take_result(own, ended, given); });
  try {
    if (ended.end() == nullptr) own.stop_reason = reason_in(given);
  } catch (const invalid_item& invalid) {
    own.stop_reason = invalid_result(invalid);
  }
  own.has_hung = given.has("hung");
  tasks_.on_end(ended, {given.has("started") ? type::empty : type::unstarted});
}

void function_attempts::take_result(function& own, const attempt& ended, const fields& given) {
  if (!given.has("advanced")) {
    own.result = result_value_in(given, "body");
    return;
  }
  if (ended.advanced_step == 0) throw invalid_item{"only a task with 'mayAdvance' may advance its run"};
  const auto end = given.object("advanced");
  const workflows::history_entry event{workflows::history_entry::event::ended,
                                       ended.advanced_step,
                                       end.number("at"),
                                       {},
                                       {workflows::step_end::done, result_value_in(end, "body")}};
  if (const auto age = channel_.actor.node.clock.date() - event.at; age >= 0 && age <= advance_age_max)
    advance_ = advance{ended.function, ended.previous, event.at, fingerprint_of(ended.previous, event)};
  own.result = event.outcome.result;
}

bool function_attempts::drop_stopped() {
  bool has_hung = false;
  for (auto& [id, own] : functions_) {
    own.stop_reason.clear();
    has_hung = std::exchange(own.has_hung, false) || has_hung;
    if (own.attempts.release_unused_permit()) unpark(own);
  }
  return has_hung;
}

void function_attempts::forget(const std::string& id) {
  if (const auto found = functions_.extract(id)) unpark(found.mapped());
}

void function_attempts::clear() {
  while (!functions_.empty()) forget(std::string{functions_.begin()->first});
}

bool function_attempts::at_rest() const {
  return std::ranges::none_of(functions_, [](const auto& one) { return one.second.had_overdue; });
}

void function_attempts::close() {
  for (auto& [id, own] : functions_) own.attempts.abandon();
}

void function_attempts::unpark(function& own) {
  unparked_.insert(unparked_.end(), own.parked.begin(), own.parked.end());
  own.parked.clear();
}

}  // namespace posthorn::workers
