#include "durable/workers/node_side/function_attempts.hpp"

#include "broker/node_context.hpp"
#include "durable/activities/activity_calls.hpp"
#include "durable/kinds/kind_metrics.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/workflows/step_heartbeats.hpp"
#include "durable/workflows/step_states.hpp"
#include "mailbox/message/outbox_ids.hpp"

#include <algorithm>

namespace posthorn::workers {

using workflows::attempt_result;

namespace {

using permit_state = permits::permit::state;

// Outside systems store these keys, so the function must never change.
std::string key_of_function(const std::string& run, const workflows::step_spec& spec) {
  expects(spec.call_id != 0, "a function has a call id");
  return grant_text(lasting_hash(run)) + grant_text(spec.call_id);
}

// The time that a worker gives for the end of a step may be this many milliseconds old.
constexpr std::int64_t advance_age_max = 10'000;

attempt_result attempt_result_in(const fields& result) {
  using type = attempt_result::type;
  const auto verdict = result.text("verdict");
  if (verdict == "done") return {type::done, result_value_in(result, "body")};
  if (verdict == "rejected") return {type::rejected, nullptr, reason_in(result)};
  if (verdict == "failed") return {type::failed, nullptr, reason_in(result)};
  if (verdict == "stopped") return {type::stopped, nullptr, reason_in(result)};
  throw invalid_item{"its verdict is unknown"};
}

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
      woke_at_{channel.actor.node.now()} {}

workflows::attempt_status function_attempts::status_of(const std::string& id, sequence at, bool had_overdue) {
  auto& own = functions_[id];
  auto& status = own.status;
  if (at <= inherited_ || (had_overdue && !own.has_timed_out)) {
    status.may_have_started = true;
    status.unsure_until = std::max(status.unsure_until, woke_at_ + remote_calls::lost_attempt_time);
  }
  status.is_running = own.current != 0;
  status.has_overdue = !own.overdue.empty();
  return status;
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

permit_state function_attempts::claim_permit(const std::string& id, const envelope& message) {
  auto& own = functions_.at(id);
  if (own.permit && own.permit->status() > permit_state::held) own.permit.reset();
  const auto offer = own.permit ? std::nullopt : permits::offer_in(message);
  if (offer && offer->number != 0 && std::exchange(own.claimed_offer, offer->number) != offer->number) {
    if (!has_permit_news_) has_permit_news_ = std::make_shared<std::atomic<bool>>(false);
    own.permit = permits::claim(channel_.actor.node, *offer,
                                [has_news = has_permit_news_, run = channel_.actor.port.weak_from_this()] {
                                  if (!has_news->exchange(true)) wake_queue(run);
                                });
  }
  return own.permit ? own.permit->status() : permit_state::denied;
}

void function_attempts::check_permits() {
  if (!has_permit_news_ || !has_permit_news_->exchange(false)) return;
  for (auto& [id, own] : functions_) {
    const auto state = own.permit ? own.permit->status() : permit_state::claiming;
    if (own.current == 0 && state != permit_state::claiming) unpark(own);
    if (own.current != 0 && state == permit_state::lost) channel_.router->abort(own.current);
  }
}

void function_attempts::drop_permits() {
  for (auto& [grant, one] : attempts_) {
    if (one.permit) std::exchange(one.permit, nullptr)->abandon();
  }
  for (auto& [id, own] : functions_) own.permit.reset();
}

// A task without the field "heartbeatTimeout" sends no progress, which an older member would take for its result.
void function_attempts::add_heartbeats(function& own, const request& what, attempt& next, item& task) const {
  if (!channel_.actor.node.members_support_controls()) return;
  task.head["heartbeatTimeout"] = own.heartbeat_timeout = what.spec.options.heartbeat_timeout;
  next.last.attempt = what.earlier + 1;
  if (what.earlier == 0 && !own.status.may_have_started && !permits::offer_in(what.turn.message())) return;
  next.last.progress = workflows::heartbeat_of(what.turn, next.id).value_or(call_heartbeat{}).progress;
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
    current.failure = invalid.what();
    return channel_.router->abort(own.current);
  }
  own.status.heartbeat = current.last;
  count_heartbeat(channel_.actor.node, channel_.actor.kind->name);
  unpark(own);
}

void function_attempts::start(const std::string& id, const request& what) {
  auto& own = functions_.at(id);
  expects(own.current == 0, "a function has one current attempt");
  const auto& run = channel_.actor.name;
  auto task = channel_.new_task("step");
  task.head["step"] = what.spec.function_step;
  task.head["key"] = key_of_function(run, what.spec);
  task.head["attempts"] = what.earlier;
  if (const auto* const trace = what.turn.context().trace) task.head["traceparent"] = trace->traceparent();
  attempt next{id, what.place.grant, {}, own.permit};
  add_heartbeats(own, what, next, task);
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
  if (!next.pages.entries && what.earlier == 0 && !has_time_limit) {
    task.head["mayAdvance"] = true;
    next.advanced_step = what.spec.function_step;
  }
  auto spec = channel_.new_spec(lane::steps);
  spec.release = what.place.release;
  spec.preferred = what.place.worker;
  spec.timeout = std::chrono::milliseconds{own.timeout = what.spec.policy.timeout};
  spec.lead = channel_.actor.port.lead;
  // A limit that is set later also holds for the tasks that wait for a worker.
  auto is_free = [&node = channel_.actor.node, limit = what.spec.options.limit_or(what.spec.name)] {
    return !permits::is_defined(node, limit);
  };
  if (!own.permit && is_free()) spec.may_start = std::move(is_free);
  own.current = channel_.submit(std::move(spec), std::move(task));
  attempts_.emplace(own.current, std::move(next));
}

void function_attempts::abort(const std::string& id) { channel_.router->abort(functions_.at(id).current); }

bool function_attempts::misses_execution(const task_event& event, grant_id previous) const {
  constexpr std::size_t parallel_min = 8;
  const auto found = attempts_.find(event.grant);
  return functions_.size() >= parallel_min && found != attempts_.end() &&
         found->second.previous == previous && is_item(event, "miss");
}

bool function_attempts::on_event(task_event& event) {
  using type = task_event::type;
  const auto found = attempts_.find(event.grant);
  if (found == attempts_.end()) return false;
  if (is_item(event, "read")) {
    channel_.answer(event, [&found](item& value) { found->second.pages.add_page(value); });
    return true;
  }
  auto& own = functions_.at(found->second.id);
  if (is_item(event, "progress")) {
    if (event.grant == own.current) on_progress(own, found->second, fields{event.content});
    return true;
  }
  if (event.grant == own.current) end_current(own, event, found->second);
  if (event.what == type::lost || event.what == type::interrupted) {
    own.status.unsure_until = channel_.actor.node.now() + remote_calls::lost_attempt_time;
  } else if (event.what != type::timed_out) {
    found->second.permit.reset();
  }
  if (event.what == type::timed_out) {
    own.overdue.insert(event.grant);
  } else {
    own.overdue.erase(event.grant);
    finish(event.grant);
  }
  unpark(own);
  return true;
}

void function_attempts::end_current(function& own, const task_event& event, const attempt& ended) {
  using type = attempt_result::type;
  own.current = 0;
  own.needs_history = is_item(event, "miss") && ended.pages.entries == nullptr;
  if (own.needs_history || event.what == task_event::type::unstarted) return;
  own.permit.reset();
  auto& result = own.status.result;
  if (event.what == task_event::type::item) {
    result = result_of(ended, fields{event.content});
  } else if (event.what == task_event::type::timed_out) {
    own.has_timed_out = true;
    result = {
        type::failed, nullptr,
        event.content.head.contains("silent")
            ? report_missed_heartbeat(channel_.actor.node, channel_.actor.kind->name, own.heartbeat_timeout)
            : "the attempt timed out after " + std::to_string(own.timeout) + " ms"};
  } else {
    result = {type::lost, nullptr, "its worker was lost"};
  }
  if (result->what == type::failed && ended.permit && ended.permit->status() == permit_state::lost)
    result = {type::lost, nullptr, "its permit was lost"};
  if (result->what != type::done && !ended.failure.empty()) result = {type::failed, nullptr, ended.failure};
  if (result->what == type::failed)
    count_failed_steps(channel_.actor.node.system, channel_.actor.kind->name, 1);
  if (result->what != type::stopped || event.content.head.contains("started"))
    own.status.may_have_started = true;
}

attempt_result function_attempts::result_of(const attempt& ended, const fields& given) {
  try {
    if (!given.has("advanced")) return attempt_result_in(given);
    if (ended.advanced_step == 0) throw invalid_item{"only a task with 'mayAdvance' may advance its run"};
    const auto end = given.object("advanced");
    const workflows::history_entry event{workflows::history_entry::event::ended,
                                         ended.advanced_step,
                                         end.number("at"),
                                         {},
                                         {workflows::step_end::done, result_value_in(end, "body")}};
    if (const auto age = channel_.actor.node.clock.date() - event.at; age >= 0 && age <= advance_age_max)
      advance_ = advance{ended.id, ended.previous, event.at, fingerprint_of(ended.previous, event)};
    return {attempt_result::type::done, event.outcome.result};
  } catch (const invalid_item& invalid) {
    return {attempt_result::type::failed, nullptr, invalid_result(invalid)};
  }
}

void function_attempts::drop_stopped() {
  for (auto& [id, own] : functions_) {
    if (own.status.result && own.status.result->what == attempt_result::type::stopped)
      own.status.result.reset();
    if (own.current != 0 || !own.permit) continue;
    own.permit.reset();
    unpark(own);
  }
}

void function_attempts::forget(const std::string& id) {
  const auto found = functions_.extract(id);
  if (!found) return;
  finish(found.mapped().current);
  for (const auto grant : found.mapped().overdue) finish(grant);
  unpark(found.mapped());
}

void function_attempts::clear() {
  while (!functions_.empty()) forget(std::string{functions_.begin()->first});
}

void function_attempts::unpark(function& own) {
  unparked_.insert(unparked_.end(), own.parked.begin(), own.parked.end());
  own.parked.clear();
}

void function_attempts::finish(grant_id grant) {
  // An attempt that still has its permit may be running.
  if (const auto one = attempts_.extract(grant); one && one.mapped().permit) one.mapped().permit->abandon();
  channel_.finish(grant);
}

}  // namespace posthorn::workers
