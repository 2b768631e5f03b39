#include "durable/workflows/run_callers.hpp"

#include "base/readable_text.hpp"
#include "base/stack_trace.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/node_context.hpp"
#include "broker/publishing/hidden_failures.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/kinds/kind_stats.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/turns/joined_reason.hpp"
#include "durable/turns/json_bodies.hpp"
#include "durable/workflows/run_senders.hpp"
#include "durable/workflows/start_request.hpp"
#include "durable/workflows/step_states.hpp"

#include <algorithm>

namespace posthorn::workflows {

bool run_callers::add_caller() {
  auto& callers = run_.callers;
  if (callers.size() >= callers_max) {
    // Clients that have given up and asked again are the likely cause.
    const auto oldest =
        std::ranges::find_if(callers, [](const auto& one) { return one.find(" clients/") != one.npos; });
    if (oldest == callers.end()) {
      refuse(std::to_string(callers_max) + " callers already wait for the run " + in_quotes(turn_.self()));
      return false;
    }
    callers.erase(oldest);
  }
  if (const auto& caller = turn_.defer(); !caller.to.empty()) {
    if (auto text = caller.text(); std::ranges::find(callers, text) == callers.end())
      callers.push_back(std::move(text));
  }
  return true;
}

// Each turn writes the record, so the list is short.
void run_callers::note_joiner() {
  constexpr std::size_t joiners_max = 8;
  auto& joiners = run_.joiners;
  if (joiners.size() >= joiners_max || turn_.reply_to() == run_.parent) return;
  auto sender = sender_of_message(turn_);
  if (sender != run_.starter && std::ranges::find(joiners, sender) == joiners.end())
    joiners.push_back(std::move(sender));
}

bool run_callers::release_joiner(std::string_view from, std::string_view correlation) {
  // Early releases have recorded no parent.
  if (from.empty() || run_.parent.empty() || run_.parent == from) return false;
  std::erase_if(run_.callers, [&](const std::string& text) {
    const auto caller = reply_address::parse(text).value();
    if (caller.to != from || caller.correlation != correlation) return false;
    turn_.reply_status(caller, requests::withdrawn_type, raw_turn::reply_way::deferred);
    return true;
  });
  history_.save();
  return true;
}

// A parent may compensate its child as soon as it has the result, so it waits for the child's closing steps.
void run_callers::tell_callers() {
  std::erase_if(run_.callers, [this](const std::string& text) {
    const auto caller = reply_address::parse(text).value();
    if (run_.state == run_state::completed && !history_.closing.empty() && caller.to == run_.parent)
      return false;
    tell(caller, raw_turn::reply_way::deferred);
    return true;
  });
}

void run_callers::tell(const reply_address& caller, raw_turn::reply_way how) {
  if (run_.state == run_state::completed) return reply_with(caller, run_.result, how);
  const auto why = run_.warning.empty() ? run_.failure : joined_reason(run_.failure, "; " + run_.warning);
  turn_.reply_error(caller, why, how, find_exception(why));
}

requests::exception_mark run_callers::find_exception(std::string_view reason) const {
  // A reason may have only the start of a step's error.
  constexpr std::size_t compared_size_max = 60;
  auto out = requests::exception_mark::none;
  const auto entries = history_.read();
  for (const auto& step : states_of(entries)) {
    if (step.end == nullptr || step.end->outcome.end != step_end::failed) continue;
    const auto& how = step.end->outcome;
    const bool has_attempts = step.start->spec.is_function() || step.start->spec.kind == step_kind::call;
    if (!how.is_exception && (!has_attempts || how.is_refusal || how.is_handled)) continue;
    const auto text = without_details(how.reason).substr(size_of_error_info(how.reason), compared_size_max);
    const auto at = reason.find(text);
    if (at < without_details(reason).size() && !text.empty()) return requests::exception_mark::whole;
    if (at != std::string_view::npos) out = requests::exception_mark::details;
  }
  return out;
}

// After a retry or a reset, the code may answer an update whose caller already has a reply.
void run_callers::send_answer(const step_spec& answer) {
  turn_.count(answer.refusal.empty() ? run_event::update_answered : run_event::update_refused);
  const auto text = history_.take_caller(answer.answers);
  if (text.empty()) return;
  const auto caller = reply_address::parse(text).value();
  if (answer.refusal.empty()) return reply_with(caller, answer.input, raw_turn::reply_way::deferred);
  turn_.reply_refusal(caller, answer.refusal, raw_turn::reply_way::deferred, find_exception(answer.refusal));
}

void run_callers::fail_unanswered(std::string_view event) {
  for (const auto& caller : history_.take_callers()) {
    turn_.count(run_event::update_unanswered);
    turn_.reply_error(reply_address::parse(caller).value(),
                      "the run has " + std::string{event} + " before it answered the update",
                      raw_turn::reply_way::deferred);
  }
}

void run_callers::fail_updates() {
  if (has_defect("update_unanswered")) return;
  fail_unanswered("ended");
  history_.updates.each(SIZE_MAX, [this](const std::string& key, const kept_message& update) {
    // Nobody would learn of its loss, so it stays like an unread signal.
    if (update.caller.empty()) return;
    turn_.count(run_event::update_unanswered);
    history_.updates.erase(key);
    turn_.reply_refusal(reply_address::parse(update.caller).value(),
                        "the run has ended before it read the update", raw_turn::reply_way::deferred);
  });
}

void run_callers::reply_with(const reply_address& caller, const value_ptr& result, raw_turn::reply_way way) {
  if (!result) return turn_.reply_status(caller, requests::done_type, way);
  if (!result->json_type.empty())
    return turn_.reply_raw(caller, {result->json_type, result->body, body_format::json}, way);
  const auto schema = find_type(turn_.context().kind, result->type);
  if (!schema)
    return turn_.reply_error(caller, "the result of the run has a type that this program does not know", way);
  if (!caller.is_json) return reply_in_format(turn_, caller, *schema, result->body, way);
  std::string text;
  try {
    text = json_body_of(*schema, result->body);
  } catch (const turn_error& why) {
    // The format of one caller must not hold up the run.
    return turn_.reply_error(caller, std::string{"the run cannot send its reply: "} + why.what(), way);
  }
  turn_.reply_raw(caller, {struct_name(*schema), std::as_bytes(std::span{text}), body_format::json}, way);
}

void run_callers::reply_json(std::string_view text) {
  turn_.reply_raw({std::string{requests::result_type}, std::as_bytes(std::span{text}), body_format::json});
}

void run_callers::decline(const std::string& why) {
  // An actor names itself as `reply_to` in each message, and waits only if it asks for a reply.
  const auto caller = turn_.caller();
  const bool waits =
      !caller.to.empty() && (requests::options::of(turn_.message().properties()).replies_always ||
                             !turn_.context().node.durable->knows(caller.to));
  // The parent of a detached child may have ended.
  if (!waits || start_headers::of(turn_.message().properties()).is_detached) return turn_.reject(why);
  turn_.reply_refusal(caller, why, raw_turn::reply_way::now);
  if (run_.state == run_state::none && stop_reason(turn_).empty()) turn_.forget();
}

bool run_callers::refuse_if_missing() {
  if (run_.state != run_state::none || !stop_reason(turn_).empty()) return false;
  turn_.mark_not_found();
  refuse("there is no run " + in_quotes(turn_.self()));
  turn_.forget();
  return true;
}

}  // namespace posthorn::workflows
