// The part of a run's turn that keeps signals and updates for the code, and replies to their senders.
#include "base/readable_text.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/node_context.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/kinds/kind_stats.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/turns/json_bodies.hpp"
#include "durable/workflows/run_senders.hpp"
#include "durable/workflows/run_turn.hpp"
#include "durable/workflows/start_request.hpp"

namespace posthorn::workflows {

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
  if (!keep_message(step_kind::signal, signal)) return;
  if (run_.has_ended()) turn_.count(run_event::unread_signal);
  offer_messages();
}

void run_turn::on_update(const value& update) {
  if (run_.state == run_state::none) {
    if (const auto why = stop_reason(turn_); !why.empty()) throw run_stopped{why};
    turn_.mark_not_found();
    return decline("there is no run " + in_quotes(turn_.self()));
  }
  if (!run_.has_live_code() || run_.is_cancelled) return decline(std::string{run_ended_reason});
  if (keep_message(step_kind::update, update)) offer_messages();
}

bool run_turn::keep_message(step_kind kind, const value& message) {
  check_size(message);
  const bool is_update = kind == step_kind::update;
  const auto limit = is_update ? updates_max : signals_max;
  if ((is_update ? run_.update_count + run_.unanswered_count : run_.signal_count) >= limit) {
    const auto why = std::to_string(limit) + (is_update ? " updates" : " signals") +
                     " already wait for the run " + in_quotes(turn_.self());
    is_update ? decline(why) : turn_.reject(why);
    return false;
  }
  const auto caller = is_update ? turn_.defer() : reply_address{};
  history_.inbox_of(kind).push_back(message, caller.to.empty() ? "" : caller.text(), sender_of_message(turn_),
                                    horizon_);
  return true;
}

void run_turn::offer_messages() {
  if (run_.state != run_state::running || run_.begins_at != 0) return history_.save();
  with_execution([this](run_code& code) { advance(code); });
}

// After a retry or a reset, the code may answer an update whose caller already has a reply.
void run_turn::send_answer(const step_spec& answer) {
  turn_.count(answer.refusal.empty() ? run_event::update_answered : run_event::update_refused);
  const auto text = history_.take_caller(answer.answers);
  if (text.empty()) return;
  const auto caller = reply_address::parse(text).value();
  if (answer.refusal.empty()) return reply_with(caller, answer.input, raw_turn::reply_way::deferred);
  turn_.reply_refusal(caller, answer.refusal, raw_turn::reply_way::deferred, find_exception(answer.refusal));
}

void run_turn::fail_unanswered(std::string_view event) {
  for (const auto& caller : history_.take_callers()) {
    turn_.count(run_event::update_unanswered);
    turn_.reply_error(reply_address::parse(caller).value(),
                      "the run has " + std::string{event} + " before it answered the update",
                      raw_turn::reply_way::deferred);
  }
}

void run_turn::fail_updates() {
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

void run_turn::reply_with(const reply_address& caller, const value_ptr& result, raw_turn::reply_way way) {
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

void run_turn::reply_json(std::string_view text) {
  turn_.reply_raw({std::string{requests::result_type}, std::as_bytes(std::span{text}), body_format::json});
}

void run_turn::decline(const std::string& why) {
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

}  // namespace posthorn::workflows
