#include "broker/workflows/run_turn.hpp"

#include "base/readable_text.hpp"
#include "broker/durable/actor_order.hpp"
#include "broker/durable/json_bodies.hpp"
#include "broker/durable/kind_stats.hpp"
#include "broker/durable/known_types.hpp"
#include "broker/durable/requests.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>
#include <charconv>
#include <map>

namespace posthorn::workflows {

namespace {

using event = history_entry::event;
using way = raw_turn::reply_way;

// Its step is 0. It starts the code after a continuation, and forgets a run that has ended.
constexpr std::string_view run_reminder = "run";

std::string reminder_of(std::uint32_t step) { return "step " + std::to_string(step); }

bool has_reminder(const step_spec& spec) { return spec.kind == step_kind::sleep || spec.limit.count() > 0; }

// Returns the steps that have started and not ended, by number.
std::map<std::uint32_t, step_spec> open_steps_in(std::span<const history_entry> entries) {
  std::map<std::uint32_t, step_spec> out;
  for (const auto& entry : entries) {
    if (entry.what == event::started && has_outcome(entry.spec.kind)) out.emplace(entry.step, entry.spec);
    if (entry.what == event::ended) out.erase(entry.step);
  }
  return out;
}

// Returns how many entries a retry keeps.
std::size_t retry_point(const std::vector<history_entry>& entries) {
  // Compensations have undone the earlier steps.
  if (std::ranges::any_of(entries, [](const auto& one) { return one.spec.kind == step_kind::compensate; }))
    return 1;
  const auto is_delivery = [&](std::size_t at) {
    return entries[at].what == event::ended && entries[at].outcome.end != step_end::withdrawn;
  };
  auto last = entries.size() - 1;
  while (last != 0 && !is_delivery(last)) --last;
  if (last == 0) return 1;
  // The steps of an `all` end one after the other, and any of them may be the one that failed.
  auto point = last;
  for (auto at = last; is_delivery(at); --at) {
    if (entries[at].outcome.end != step_end::done) point = at;
  }
  return point;
}

}  // namespace

struct run_turn::kept_execution {
  std::unique_ptr<execution> code;
  std::uint64_t nonce = 0;
  std::uint32_t entry_count = 0;
  std::string stop_reason;
};

std::string run_turn::stop_reason(const raw_turn& turn) {
  return turn.memory() ? static_cast<const kept_execution*>(turn.memory().get())->stop_reason : std::string{};
}

template <class Work>
void run_turn::with_execution(const Work& work) {
  auto& memory = turn_.memory();
  if (!memory) memory = std::make_shared<kept_execution>();
  const auto kept = std::static_pointer_cast<kept_execution>(memory);
  // A later message must not overtake the one that waits.
  if (!kept->stop_reason.empty()) throw run_stopped{kept->stop_reason};
  auto code = std::move(kept->code);
  try {
    if (!code || kept->nonce != run_.nonce || kept->entry_count != run_.entry_count) {
      code = std::make_unique<execution>(turn_.self());
      code->replay(workflow_.code, history_.read(), turn_.now());
      advance(*code);
    }
    if (run_.state == run_state::running && !code->continuation()) work(*code);
  } catch (const run_stopped& stopped) {
    kept->stop_reason = stopped.what();
    throw;
  }
  history_.save();
  if (run_.state != run_state::running || code->continuation()) return memory.reset();
  *kept = {std::move(code), run_.nonce, run_.entry_count, {}};
}

void run_turn::on_start(value input) {
  if (run_.has_ended()) return tell(turn_.caller(), way::now);
  auto& callers = run_.callers;
  if (callers.size() >= callers_max) {
    // Clients that have given up and asked again are the likely cause.
    const auto oldest =
        std::ranges::find_if(callers, [](const auto& one) { return one.find(" clients/") != one.npos; });
    if (oldest == callers.end())
      return refuse(std::to_string(callers_max) + " callers already wait for the run " +
                    in_quotes(turn_.self()));
    callers.erase(oldest);
  }
  if (const auto& caller = turn_.defer(); !caller.to.empty()) {
    if (auto text = caller.text(); std::ranges::find(callers, text) == callers.end())
      callers.push_back(std::move(text));
  }
  if (run_.state != run_state::none) return history_.save();
  if (!turn_.supports_maps()) throw turn_error{"a workflow" + std::string{orders_need_upgrade}};
  run_.state = run_state::running;
  run_.started_at = turn_.now();
  turn_.count(run_event::started);
  begin_history(std::make_shared<const value>(std::move(input)));
  with_execution([](execution&) {});
}

void run_turn::begin_history(value_ptr input) {
  history_.clear();
  run_.nonce = lasting_hash(turn_.idempotency_key()) + run_.nonce;
  history_.append({event::begun, 0, turn_.now(), {.input = std::move(input)}});
}

void run_turn::on_signal(value signal) {
  if (run_.state == run_state::none) {
    // The start may be waiting, because its first turn has stopped the run.
    if (const auto why = stop_reason(turn_); !why.empty()) throw run_stopped{why};
    return turn_.reject("there is no run " + in_quotes(turn_.self()) + ": start it before you signal it");
  }
  if (run_.state != run_state::running) {
    if (requests::options::of(turn_.message().properties()).replies_always) refuse("the run has ended");
    return;
  }
  if (run_.signal_count >= signals_max)
    return turn_.reject(std::to_string(signals_max) + " signals already wait for the run " +
                        in_quotes(turn_.self()));
  history_.keep_signal(signal);
  with_execution([this](execution& code) { advance(code); });
}

void run_turn::on_reply() {
  if (run_.state == run_state::none) return stop_reason(turn_).empty() ? turn_.forget() : void();
  const auto rest =
      requests::rest_of(turn_.correlation_id().value_or(""), turn_.self(), requests::step_prefix);
  std::uint32_t step = 0;
  const auto digits = rest.substr(rest.find('.') + 1);
  std::from_chars(digits.data(), digits.data() + digits.size(), step);
  if (turn_.correlation_id() != correlation_of(step)) return;
  if (run_.has_ended()) {
    // The reminder of a continuation may arrive after a cancellation.
    const bool is_due = turn_.now() >= run_.ended_at + workflow_.retention.count();
    if (step == 0 && is_due) turn_.forget();
    if (step == 0 && !is_due) {
      turn_.remind_step(run_reminder,
                        std::chrono::milliseconds{run_.ended_at - turn_.now()} + workflow_.retention,
                        correlation_of(0));
    }
    return;
  }
  if (run_.state == run_state::compensating) {
    if (step != run_.step_count) return;
    history_.append({event::ended, step, turn_.now(), {}, outcome_of_reply({step_kind::compensate})});
    compensate_next();
    return history_.save();
  }
  with_execution([&](execution& code) {
    const auto found = code.open_steps().find(step);
    if (found == code.open_steps().end()) return;
    code.deliver(step, outcome_of_reply(found->second->spec), turn_.now());
    advance(code);
  });
}

step_outcome run_turn::outcome_of_reply(const step_spec& spec) const {
  const auto& reply = turn_.message();
  const auto type = text_property(reply.properties(), property::type).value_or("");
  const auto failed = [](std::string why) { return step_outcome{step_end::failed, nullptr, std::move(why)}; };
  if (type == requests::due_type) {
    if (spec.kind == step_kind::sleep) return {};
    const auto missing = spec.kind == step_kind::signal ? "no signal " : "no reply from ";
    return {step_end::timed_out, nullptr,
            missing + in_quotes(spec.name) + " within " + std::to_string(spec.limit.count()) + " ms"};
  }
  if (type == error_reply_type) return failed(error_in(reply));
  if (spec.result_type == 0) return {};
  if (type == requests::done_type)
    return failed(in_quotes(spec.name) + " handled the request, but did not reply");
  const auto schema = find_type(spec.result_type).value();
  if (!type.empty() && type != type_text(spec.result_type) && type != struct_name(schema)) {
    return failed(in_quotes(spec.name) + " replied with " + in_quotes(readable_type(type)) + ", not with " +
                  struct_name(schema));
  }
  try {
    return {step_end::done, std::make_shared<const value>(
                                value{spec.result_type, flat_body(schema, reply.body(), turn_.format())})};
  } catch (const unreadable_message& e) {
    return failed(in_quotes(spec.name) + " sent an unreadable reply: " + e.what());
  }
}

void run_turn::advance(execution& code) {
  for (bool has_signal = true; has_signal;) {
    for (const auto& entry : code.take_new_entries()) carry_out(entry);
    has_signal = false;
    if (run_.signal_count == 0 || code.continuation()) break;
    for (const auto& [number, step] : code.open_steps()) {
      auto signal =
          step->spec.kind == step_kind::signal ? history_.take_signal(step->spec.result_type) : nullptr;
      if (!signal) continue;
      code.deliver(number, {step_end::done, std::move(signal)}, turn_.now());
      has_signal = true;
      break;
    }
  }
  if (auto progress = code.take_progress()) run_.progress = std::move(progress);
  if (const auto& input = code.continuation()) {
    if (input->type != workflow_.input_type)
      code.stop("continue_as_new needs the workflow's own type of input");
    for (const auto& [number, step] : code.open_steps()) end_step(number, step->spec, step_end::withdrawn);
    begin_history(input);
    return turn_.remind_step(run_reminder, {}, correlation_of(0));
  }
  const auto ending = code.ending();
  if (!ending) return;
  if (ending->end != step_end::done) return fail(ending->reason);
  run_.result = ending->result;
  end(run_state::completed);
}

void run_turn::carry_out(const history_entry& entry) {
  history_.append(entry);
  entry.what == event::started ? start_step(entry.step, entry.spec)
                               : end_step(entry.step, entry.spec, entry.outcome.end);
}

std::string run_turn::correlation_of(std::uint32_t step) const {
  return requests::correlation_for(turn_.self(), requests::step_prefix,
                                   std::to_string(run_.nonce) + '.' + std::to_string(step));
}

// A call and its cancellation must reach the same queue of an activity, which a router would not ensure.
std::string run_turn::receiver_of(const step_spec& spec) const {
  const bool may_be_activity = spec.kind == step_kind::compensate && spec.name.find('/') == std::string::npos;
  if (spec.kind != step_kind::call && !(may_be_activity && turn_.is_actor(spec.name + "/1")))
    return spec.name;
  auto address = turn_.address_of_activity(spec.name);
  if (!address.starts_with("routers/")) return address;
  if (!turn_.is_actor(spec.name + "/1"))
    throw turn_error{"there is no activity " + in_quotes(spec.name) + ": add it"};
  return spec.name + "/1";
}

void run_turn::start_step(std::uint32_t number, const step_spec& spec) {
  if (spec.kind > step_kind::publish) return;
  const auto correlation = has_outcome(spec.kind) ? correlation_of(number) : std::string{};
  if (has_reminder(spec)) turn_.remind_step(reminder_of(number), spec.limit, correlation);
  if (!spec.input) return;
  const typed_message message{type_text(spec.input->type), spec.input->body};
  if (spec.kind == step_kind::publish) return turn_.publish_raw(spec.name, spec.routing_key, message);
  if (spec.kind == step_kind::send) return turn_.post_raw(spec.name, message, {});
  field_table headers;
  if (spec.kind != step_kind::call) {
    headers.add(std::string{requests::reply_always_header}, field_value::of_bool(true));
  } else if (has_reminder(spec)) {
    headers.add(std::string{requests::deadline_header},
                field_value::of_long(turn_.now() + spec.limit.count()));
  }
  turn_.post_raw(receiver_of(spec), message,
                 {.correlation = correlation, .with_reply_to = true, .headers = &headers});
}

void run_turn::end_step(std::uint32_t number, const step_spec& spec, step_end how) {
  const bool was_due = how == step_end::timed_out || (spec.kind == step_kind::sleep && how == step_end::done);
  if (has_reminder(spec) && !was_due) turn_.cancel_reminder(reminder_of(number));
  if (how < step_end::timed_out || (spec.kind != step_kind::call && spec.kind != step_kind::child)) return;
  constexpr std::string_view body = R"({"reason":"its parent no longer waits for it"})";
  const auto correlation = correlation_of(number);
  const auto with = spec.kind == step_kind::call ? raw_turn::extras{correlation, true} : raw_turn::extras{};
  turn_.post_raw(receiver_of(spec),
                 {std::string{requests::cancel_type}, std::as_bytes(std::span{body}), body_format::json},
                 with,
                 /*must_exist=*/false);
}

void run_turn::withdraw_open_steps(const std::vector<history_entry>& entries) {
  for (auto& [number, spec] : open_steps_in(entries))
    carry_out({event::ended,
               number,
               turn_.now(),
               std::move(spec),
               {step_end::withdrawn, nullptr, "the run has ended"}});
}

void run_turn::fail(const std::string& why) {
  run_.state = run_state::compensating;
  run_.failure = why;
  const auto entries = history_.read();
  withdraw_open_steps(entries);
  for (const auto& entry : entries) {
    if (entry.what == event::started && entry.spec.kind == step_kind::on_failure)
      history_.push_undo(entry.spec);
  }
  compensate_next();
}

// Only an actor reports that it has handled a message, so the others are not waited for.
void run_turn::compensate_next() {
  while (auto spec = history_.pop_undo()) {
    spec->kind = step_kind::compensate;
    const auto number = run_.step_count + 1;
    history_.append({event::started, number, turn_.now(), *spec});
    if (turn_.is_actor(receiver_of(*spec))) return start_step(number, *spec);
    turn_.post_raw(spec->name, {type_text(spec->input->type), spec->input->body}, {});
    history_.append({event::ended, number, turn_.now()});
  }
  end(run_.is_cancelled ? run_state::cancelled : run_state::failed);
}

void run_turn::end(run_state how) {
  run_.state = how;
  run_.ended_at = turn_.now();
  turn_.count(how == run_state::completed ? run_event::completed
              : how == run_state::failed  ? run_event::failed
                                          : run_event::cancelled);
  history_.clear_signals();
  for (const auto& text : std::exchange(run_.callers, {}))
    tell(reply_address::parse(text).value(), way::deferred);
  turn_.remind_step(run_reminder, workflow_.retention, correlation_of(0));
}

void run_turn::tell(const reply_address& caller, raw_turn::reply_way how) {
  if (run_.state != run_state::completed) return turn_.reply_error(caller, run_.failure, how);
  if (!run_.result) return turn_.reply_status(caller, requests::done_type, how);
  if (const auto schema = find_type(run_.result->type))
    return reply_in_format(turn_, caller, *schema, run_.result->body, how);
  turn_.reply_error(caller, "the result of the run has a type that this program does not know", how);
}

void run_turn::refuse(const std::string& why) { turn_.reply_error(why); }

void run_turn::on_cancel(const std::string& reason) {
  const bool was_stopped = !stop_reason(turn_).empty();
  if (run_.state == run_state::none && !was_stopped) {
    refuse("there is no run " + in_quotes(turn_.self()));
    return turn_.forget();
  }
  if (run_.state > run_state::running) {
    if (!run_.is_cancelled)
      refuse("the run is " + std::string{to_string(run_.state)} + ", and cannot be cancelled");
    return;
  }
  if (run_.state == run_state::none) {
    run_.started_at = turn_.now();
    begin_history(nullptr);
  }
  turn_.memory().reset();
  turn_.retry_stopped();
  run_.is_cancelled = true;
  fail(reason.empty() ? "the run was cancelled" : "the run was cancelled: " + reason);
  history_.save();
}

void run_turn::on_retry() {
  if (!stop_reason(turn_).empty()) {
    turn_.memory().reset();
    return turn_.retry_stopped();
  }
  if (run_.state == run_state::none) {
    refuse("there is no run " + in_quotes(turn_.self()));
    return turn_.forget();
  }
  if (run_.state != run_state::failed)
    return refuse("the run is " + std::string{to_string(run_.state)} +
                  ": only a failed or stopped run can be retried");
  const auto entries = history_.read();
  const auto kept = std::span{entries}.first(retry_point(entries));
  auto unfinished = open_steps_in(kept);
  history_.clear();
  for (const auto& entry : kept) history_.append(entry);
  // Steps that ran beside the failed one, and succeeded, are not repeated. If it succeeded itself, it is.
  std::vector<history_entry> successes;
  for (const auto& entry : std::span{entries}.subspan(std::min(kept.size() + 1, entries.size()))) {
    if (entry.what == event::ended && entry.outcome.end == step_end::done &&
        unfinished.erase(entry.step) != 0)
      successes.push_back(entry);
  }
  run_.state = run_state::running;
  run_.nonce += lasting_hash(turn_.idempotency_key());
  run_.failure.clear();
  run_.ended_at = 0;
  ++run_.retries;
  turn_.cancel_reminder(run_reminder);
  for (const auto& [number, spec] : unfinished) start_step(number, spec);
  try {
    with_execution([&](execution& code) {
      for (const auto& entry : successes) {
        if (code.open_steps().contains(entry.step)) code.deliver(entry.step, entry.outcome, turn_.now());
      }
      advance(code);
    });
  } catch (const run_stopped& stopped) {
    turn_.memory().reset();
    throw permanent_failure{stopped.what()};
  }
}

}  // namespace posthorn::workflows
