#include "durable/calls/call_replies.hpp"

#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "base/time_span.hpp"
#include "durable/turns/stop_times.hpp"
#include "durable/turns/wait_checks.hpp"

#include <algorithm>

namespace posthorn::calls {

std::int64_t end_of_wait(const node_context& node, const actor_kind* activity, std::int64_t cancelled_at) {
  if (activity == nullptr || !activity->is_activity()) return cancelled_at + closing_time_limit.count();
  const auto& work = activity->activity;
  const std::int64_t limit =
      work.time_limit.count() > 0 ? work.time_limit.count() : time_span::longest.count();
  return cancelled_at + std::max(limit, work.make_remote != nullptr ? stop_time_of(node) : 0);
}

std::int64_t announce_end_of_wait(raw_turn& turn, const requests::options& cancellation,
                                  std::int64_t at_least) {
  const auto& in = turn.context();
  const auto deadline = std::max(end_of_wait(in.node, &in.kind, cancellation.cancelled_at), at_least);
  if (deadline == cancellation.deadline) return deadline;
  const auto run = turn.caller();
  const field_table headers{{std::string{requests::deadline_header}, field_value::of_long(deadline)}};
  turn.post_status(run.to, requests::pending_type, {.correlation = run.correlation, .headers = &headers});
  return deadline;
}

void confirm_cancellation(raw_turn& turn, const reply_address& run, decision::type how) {
  if (run.to.empty()) return;
  field_table headers;
  if (how == decision::type::close_unknown)
    headers.set(requests::unconfirmed_header, field_value::of_bool(true));
  turn.post_status(run.to, requests::withdrawn_type, {.correlation = run.correlation, .headers = &headers});
}

void reply_rejected(raw_turn& turn, const reply_address& caller, std::string_view why, const record& so_far,
                    raw_turn::reply_way way) {
  if (!so_far.may_have_effect || !turn.context().key.empty() ||
      !requests::is_step(caller.to, caller.correlation))
    return turn.reply_refusal(caller, why, way);
  const field_table headers{{std::string{requests::refused_repeat_header}, field_value::of_bool(true)}};
  const auto text = json_text(boost::json::value(why));
  turn.post_raw(caller.to, {std::string{error_reply_type}, std::as_bytes(std::span{text}), body_format::json},
                {.correlation = caller.correlation, .headers = &headers}, /*must_exist=*/false);
}

void reply_forgotten(raw_turn& turn, const reply_address& caller) {
  wait_checks::try_release(turn, [&] {
    turn.reply_error(caller, "the call was erased, because " + in_quotes(turn.self()) + " was forgotten",
                     raw_turn::reply_way::deferred);
  });
}

}  // namespace posthorn::calls
