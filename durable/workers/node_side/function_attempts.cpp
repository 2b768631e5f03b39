#include "durable/workers/node_side/function_attempts.hpp"

#include "broker/node_context.hpp"
#include "durable/activities/running_call.hpp"
#include "durable/kinds/kind_metrics.hpp"
#include "durable/outputs/turn_outputs.hpp"
#include "durable/turns/stop_times.hpp"
#include "durable/workers/protocol/run_fields.hpp"
#include "durable/workflows/function_calls.hpp"
#include "durable/workflows/step_heartbeats.hpp"

#include <algorithm>

namespace posthorn::workers {

namespace {

using workflows::key_of_function, workflows::length_for_step, workflows::sharing_min;

// The time that a worker gives for the end of a step may be this many milliseconds old.
constexpr std::int64_t advance_age_max = 10'000;

void add_undone_step(const std::string& run, const workflows::step_state& step, item& task) {
  if (step.start->spec.is_function()) task.head["stepKey"] = key_of_function(run, step.start->spec);
  const auto result = workflows::result_for_undo(step);
  if (!result) return;
  task.head["stepResult"] = task.add_body(result->body);
  if (result->json_type.empty()) task.head["stepResultTypeId"] = std::to_string(result->type);
}

}  // namespace

function_attempts::function_attempts(task_channel& channel, place_finder place_of)
    : function_host{channel.actor.port, channel.actor.epochs,
                    latest_stop(channel.actor.node, channel.actor.epochs)},
      channel_{channel},
      place_of_{std::move(place_of)} {}

std::unique_ptr<workflows::function_call> function_attempts::make_call(calls::record earlier,
                                                                       const delivery&) {
  auto out = std::make_unique<function>(channel_.actor.node, tasks_, earlier);
  out->attempts.state.rules.stop_time = stop_time_of(channel_.actor.node);
  return out;
}

void function_attempts::on_woken(workflows::function_call& call) {
  call.attempts.update();
  if (!call.attempts.state.is_running()) unpark(call);
}

// The id depends only on what a worker can read, so it stays the same after the actor has slept.
std::uint64_t function_attempts::id_of_shared() {
  auto& id = shared_->id;
  if (id != 0) return id;
  id = shared_->nonce + (shared_->is_for_compensations ? 1 : 0);
  for (const auto& entry : *shared_->entries) {
    if (shared_->is_for_compensations && entry.spec.kind == workflows::step_kind::compensate) break;
    id = fingerprint_of(id, entry);
  }
  return id;
}

void function_attempts::add_history(const workflows::step_spec& spec, attempt& next, item& task) {
  expects(now_.history != nullptr, "only a turn reads the history");
  const auto step = spec.function_step, undoes = spec.undoes;
  next.is_compensation = spec.kind == workflows::step_kind::compensate;
  const auto is_shared = [&] {
    return shared_ && shared_->is_for_compensations == next.is_compensation &&
           step <= shared_->steps.size() && (undoes == 0 || settled_step(undoes) != nullptr);
  };
  if (!is_shared() && !next.is_compensation && calls_.size() >= sharing_min)
    share_history(/*is_for_compensations=*/false);
  if (is_shared()) {
    // Most of these tasks read nothing, so their first page is empty.
    next.pages.entries = shared_->entries;
    next.unread_step = step;
    task.head["historyId"] = grant_text(id_of_shared());
    task.head["history"].emplace_array();
    task.head["more"] = true;
    if (undoes != 0) add_undone_step(channel_.actor.name, *settled_step(undoes), task);
    return;
  }
  const auto entries = std::make_shared<const std::vector<workflows::history_entry>>(now_.history->read());
  next.pages.entries = entries;
  next.pages.end = length_for_step(*entries, step);
  next.pages.add_page(task);
  if (undoes != 0) add_undone_step(channel_.actor.name, workflows::states_of(*entries).at(undoes - 1), task);
}

// Compensations start with the last one, so its part of the history contains all the others.
void function_attempts::on_read(attempt& current, const task_event& read) {
  channel_.answer(read, [&current, &read](item& value) {
    auto& pages = current.pages;
    if (current.unread_step != 0) {
      const bool is_whole = fields{read.content}.flag("shared") && !current.is_compensation;
      pages.end = is_whole ? pages.entries->size() : length_for_step(*pages.entries, current.unread_step);
      current.unread_step = 0;
    }
    pages.add_page(value);
  });
}

// A task without the field "heartbeatTimeout" sends no progress.
void function_attempts::add_heartbeats(const calls::record& so_far, const workflows::step_spec& spec,
                                       attempt& next, item& task) const {
  task.head["heartbeatTimeout"] = spec.options.heartbeat_timeout;
  next.last.attempt = so_far.failed + so_far.lost + 1;
  if (!so_far.may_have_effect) return;
  expects(now_.turn != nullptr, "only a turn repeats a function");
  next.last.progress = workflows::heartbeat_of(*now_.turn, next.function).value_or(call_heartbeat{}).progress;
  if (!next.last.progress.empty())
    task.head["progress"] = task.add_body(std::as_bytes(std::span{next.last.progress}));
}

void function_attempts::on_progress(function& own, attempt& current, const fields& given) {
  try {
    if (given.has("body") && !(current.output && current.output->has_values())) {
      const auto body = given.body("body");
      const std::string_view progress{reinterpret_cast<const char*>(body.data()), body.size()};
      // The progress of C++ code is any text, whose size the worker's node has checked.
      if (const auto why = current.pages.is_capnp ? "" : problem_of_progress(progress); !why.empty())
        throw invalid_item{why};
      current.last.progress = progress;
    }
    current.last.at = given.number("at");
  } catch (const invalid_item& invalid) {
    return tasks_.on_invalid(current, invalid);
  }
  own.heartbeat = current.last;
  count_heartbeat(channel_.actor.node, channel_.actor.kind->name);
}

void function_attempts::start_attempt(workflows::function_call& call, const std::string& id,
                                      const workflows::step_spec& spec, calls::limit_use limit,
                                      const workflows::run_code* code) {
  submit(static_cast<function&>(call), id, spec, std::move(limit), place_of_(code),
         now_.turn->context().trace);
}

bool function_attempts::try_dispatch(workflows::function_call& call, const std::string& id,
                                     const workflows::step_spec& spec, const workflows::run_code& code,
                                     const trace_context* trace) {
  auto& own = static_cast<function&>(call);
  const auto& so_far = own.attempts.state.so_far();
  if (!own.attempts.is_due() || !own.attempts.pending().reason.empty() || so_far.may_have_effect ||
      own.needs_history || own.heartbeat || !own.stop_reason.empty())
    return false;
  own.set_rules(spec);
  calls::limit_use limit{spec.options, spec.name, channel_.actor.kind->name};
  if (own.attempts.decide(limit).what != calls::decision::type::start) return false;
  submit(own, id, spec, std::move(limit), place_of_(&code), trace);
  return true;
}

void function_attempts::submit(function& own, const std::string& id, const workflows::step_spec& spec,
                               calls::limit_use limit, const execution_place& place,
                               const trace_context* trace) {
  own.name = spec.name;
  const auto& so_far = own.attempts.state.so_far();
  const auto earlier = so_far.failed + so_far.lost;
  const auto& run = channel_.actor.name;
  auto task = channel_.new_task("step");
  task.head["step"] = spec.function_step;
  task.head["key"] = key_of_function(run, spec);
  task.head["attempts"] = earlier;
  if (trace != nullptr) task.head["traceparent"] = trace->traceparent();
  const auto shared = std::make_shared<attempt>();
  auto& next = *shared;
  next.counts_after_stop = true;
  next.function = id;
  next.pages.is_capnp = channel_.kind().manifest.is_capnp;
  next.result_type = spec.result_type;
  next.previous = place.grant;
  next.output = outputs::make_attempt_output(channel_.actor.node, *channel_.actor.kind,
                                             {.follows_others = so_far.may_have_effect});
  own.set_writer(shared);
  add_heartbeats(so_far, spec, next, task);
  if (std::exchange(own.needs_history, false) || place.grant == 0) add_history(spec, next, task);
  if (next.previous != 0) task.head["previous"] = grant_text(next.previous);
  // Workflow code that ends its worker takes the function's result with it. So later attempts report that first.
  // The time of that code must not count against a time limit of the function.
  const bool has_time_limit =
      spec.limit.count() != 0 || spec.policy.timeout != 0 || spec.options.heartbeat_timeout != 0;
  if (!next.pages.entries && earlier == 0 && !has_time_limit && !next.pages.is_capnp) {
    task.head["mayAdvance"] = true;
    task.head["inOrder"] = true;
    next.advanced_step = spec.function_step;
  }
  auto choice = channel_.new_spec(lane::steps);
  choice.release = place.release;
  choice.preferred = place.worker;
  tasks_.start(shared, own.attempts.begin(shared, std::move(limit)), std::move(choice), std::move(task));
}

bool function_attempts::misses_execution(const task_event& event, grant_id previous) const {
  const auto found = calls_.size() >= sharing_min ? tasks_.find(event.grant) : nullptr;
  return found && static_cast<attempt&>(*found).previous == previous && is_item(event, "miss");
}

bool function_attempts::on_event(task_event& event) {
  const auto found = std::static_pointer_cast<attempt>(tasks_.find(event.grant));
  if (!found) return false;
  const bool was_open = found->end() == nullptr;
  const bool is_write = tasks_.take_write(*found, event);
  if (is_write && was_open == (found->end() == nullptr)) return true;
  if (!is_write && is_item(event, "read")) {
    on_read(*found, event);
    return true;
  }
  auto& own = static_cast<function&>(*calls_.at(found->function));
  if (event.what != task_event::type::item) {
    tasks_.on_event(*found, event);
  } else if (!is_write && !is_item(event, "progress")) {
    on_item(own, *found, event);
  } else if (!is_write && was_open) {
    on_progress(own, *found, fields{event.content});
  }
  using type = calls::attempt_end::type;
  if (const auto* const how = was_open ? found->end() : nullptr;
      how != nullptr && (how->what == type::failed || how->what == type::unstorable)) {
    count_failed_steps(channel_.actor.node.system, channel_.actor.kind->name, 1);
    // The workers of the other SDKs log it themselves.
    if (channel_.kind().manifest.is_capnp)
      workflows::log_failed_step(channel_.actor.node, channel_.actor.name, own.name, how->reason);
  }
  own.update();
  if (was_open && own.attempts.pending().is_poison) tasks_.report_poison(channel_.actor.name, own.name);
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
  if (ended.pages.is_capnp) {
    own.last_result = given.has("body") ? recorded_value_in(given) : nullptr;
    // A node's own program may read the value later without checks.
    if ((own.last_result ? own.last_result->type : 0) != ended.result_type)
      throw invalid_item{"the result of the step has another type than its start"};
    return;
  }
  if (!given.has("advanced")) {
    own.last_result = result_value_in(given, "body");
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
  own.last_result = event.outcome.result;
}

bool function_attempts::drop_stopped() {
  bool has_hung = false;
  for (auto& [id, own] : calls_) {
    own->stop_reason.clear();
    has_hung = std::exchange(own->has_hung, false) || has_hung;
    if (own->attempts.release_unused_permit()) unpark(*own);
  }
  return has_hung;
}

bool function_attempts::at_rest() const {
  return std::ranges::none_of(calls_, [](const auto& one) {
    // A late result is stored only when the earlier attempts have ended.
    return one.second->had_overdue || one.second->attempts.pending().what == calls::decision::type::succeed;
  });
}

}  // namespace posthorn::workers
