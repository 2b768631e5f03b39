#include "durable/workers/node_side/call_items.hpp"

#include "base/time_span.hpp"
#include "durable/turns/json_bodies.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>

namespace posthorn::workers {

namespace {

std::int64_t own_time_or(std::int64_t own, std::chrono::milliseconds otherwise) {
  return std::min<std::int64_t>(own != 0 ? own : otherwise.count(), time_span::longest.count());
}

activity_work::reply json_call_reply(const fields& result) {
  if (!result.has("body"))
    return [](raw_turn& turn) {
      turn.reply_status(turn.caller(), requests::done_type, raw_turn::reply_way::now);
    };
  const auto given = result.json_body("body");
  return [body = std::vector<std::byte>{given.begin(), given.end()}](raw_turn& turn) {
    turn.reply_raw({std::string{requests::result_type}, body, body_format::json});
  };
}

activity_work::reply capnp_call_reply(const actor_kind& kind, const fields& result) {
  const auto schema = kind.forms.empty() ? nullptr : kind.forms.begin()->second.reply_schema;
  if (!schema) throw invalid_item{"the manifest lacks the type of the activity's result"};
  try {
    return [schema, flat = flat_body(*schema, result.body("body"), body_format::capnp)](raw_turn& turn) {
      if (turn.wants_reply()) reply_in_format(turn, turn.caller(), *schema, flat, raw_turn::reply_way::now);
    };
  } catch (const unreadable_message& unreadable) {
    throw invalid_item{unreadable.what()};
  }
}

}  // namespace

std::int64_t timeout_of(const actor_kind& kind, const running_call& call) {
  return own_time_or(call.options.timeout, kind.activity.timeout);
}

std::int64_t heartbeat_timeout_of(const actor_kind& kind, const running_call& call) {
  return own_time_or(call.options.heartbeat_timeout, kind.activity.heartbeat_timeout);
}

item call_task_of(const task_channel& channel, const running_call& call) {
  const auto& kind = *channel.actor.kind;
  const auto& message = *call.request.message;
  const auto properties = message.properties();
  auto task = channel.new_task("call");
  task.head["type"] =
      kind.reads_only_json() ? "call" : text_property(properties, property::type).value_or("");
  task.head["body"] = task.add_body(message.body());
  if (!kind.reads_only_json()) {
    task.head["properties"] = task.add_body(properties);
  } else if (call.format == body_format::capnp) {
    task.head["contentType"] = text_property(properties, property::content_type).value_or("");
  }
  task.head["key"] = call.idempotency_key;
  task.head["attempts"] = call.request.attempts;
  if (!call.traceparent.empty()) task.head["traceparent"] = call.traceparent;
  task.head["heartbeatTimeout"] = heartbeat_timeout_of(kind, call);
  if (!call.earlier_progress.empty())
    task.head["progress"] = task.add_body(std::as_bytes(std::span{call.earlier_progress}));
  return task;
}

activity_work::reply call_reply_in(const actor_kind& kind, const fields& result) {
  const auto verdict = result.text("verdict");
  if (verdict == "rejected") throw permanent_failure{reason_in(result)};
  if (verdict == "failed") throw turn_error{reason_in(result)};
  if (verdict != "done") throw invalid_item{"its verdict is unknown"};
  return kind.reads_only_json() ? json_call_reply(result) : capnp_call_reply(kind, result);
}

std::optional<std::string_view> call_progress_in(const actor_kind& kind, const fields& heartbeat) {
  if (!heartbeat.has("body")) return std::nullopt;
  const auto body = heartbeat.body("body");
  const std::string_view progress{reinterpret_cast<const char*>(body.data()), body.size()};
  // The worker's node has checked the size. The progress of a C++ activity is any string.
  if (const auto why = kind.reads_only_json() ? problem_of_progress(progress) : ""; !why.empty())
    throw invalid_item{why};
  return progress;
}

}  // namespace posthorn::workers
