#include "durable/workers/node_side/call_attempts.hpp"

#include "broker/node_context.hpp"
#include "durable/calls/call_heartbeat.hpp"
#include "durable/kinds/kind_table.hpp"
#include "durable/turns/json_bodies.hpp"
#include "durable/workers/node_side/actor_items.hpp"
#include "durable/workers/node_side/task_attempts.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::workers {

namespace {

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
  task.head["heartbeatTimeout"] = call.heartbeat_timeout;
  if (!call.earlier_progress.empty())
    task.head["progress"] = task.add_body(std::as_bytes(std::span{call.earlier_progress}));
  return task;
}

// Returns nullopt if the heartbeat keeps the progress. Throws `invalid_item`.
std::optional<std::string_view> call_progress_in(const actor_kind& kind, const fields& heartbeat) {
  if (!heartbeat.has("body")) return std::nullopt;
  const auto body = heartbeat.body("body");
  const std::string_view progress{reinterpret_cast<const char*>(body.data()), body.size()};
  // The worker's node has checked the size. The progress of a C++ activity is any string.
  if (const auto why = kind.reads_only_json() ? problem_of_progress(progress) : ""; !why.empty())
    throw invalid_item{why};
  return progress;
}

class call_attempts final : public remote_calls {
public:
  explicit call_attempts(const remote_context& context) : channel_{context} {}

  void start(const std::shared_ptr<running_call>& call, calls::attempt_terms terms,
             std::uint64_t kinds_version) override {
    if (auto why = why_too_large(*call->request.message); !why.empty())
      return call->finish({calls::attempt_end::type::rejected, std::move(why)},
                          calls::attempt::code_state::ended);
    auto spec = channel_.new_spec(lane::steps);
    spec.may_start = [&node = node_, kinds_version] {
      return kinds_of(node).kinds_version() == kinds_version;
    };
    tasks_.start(call, std::move(terms), std::move(spec), call_task_of(channel_, *call));
    check_at_ = std::min(check_at_, overdue_at(*call));
  }
  void ask_to_stop(const calls::attempt& which) override { tasks_.ask_to_stop(which); }
  void drop(const calls::attempt& which) override { tasks_.drop(which); }

  void poll() override {
    for (const auto& event : channel_.take_events()) {
      if (const auto call = tasks_.find(event.grant)) on_event(static_cast<running_call&>(*call), event);
    }
    if (check_at_ <= node_.now() || is_listed_) check_time_limit();
  }
  [[nodiscard]] std::int64_t next_due() const override { return channel_.empty() ? never : check_at_; }

  void report_poison(const running_call& call) override {
    const auto properties = call.request.message->properties();
    const auto caller = reply_to_of(properties).value_or("");
    const bool is_step = requests::is_step(caller, correlation_id_of(properties).value_or(""));
    tasks_.report_poison(is_step ? caller : channel_.actor.name, call.activity);
  }

private:
  static constexpr std::int64_t never = INT64_MAX;

  void on_event(running_call& call, const task_event& event) {
    const auto& kind = *channel_.actor.kind;
    if (event.what != task_event::type::item) return tasks_.on_event(call, event);
    const fields given{event.content};
    if (tasks_.take_write(call, event)) return;
    if (is_item(event, "read"))
      return channel_.answer(event, [](item&) { throw invalid_item{"a call has nothing to read"}; });
    if (!is_item(event, "progress")) {
      call.took = std::chrono::milliseconds{node_.now() - call.begun_at().value_or(0)};
      return tasks_.on_result(call, given, [&] {
        call.reply = kind.reads_only_json() ? json_call_reply(given) : capnp_call_reply(kind, given);
      });
    }
    try {
      call.on_heartbeat(call_progress_in(kind, given));
      // The worker's node has already limited the rate.
      if (call.end() == nullptr) call.next_save_at = node_.now();
    } catch (const invalid_item& invalid) {
      tasks_.on_invalid(call, invalid);
    }
  }

  // Returns the earliest time at which the attempt exceeds the time limit. Only a C++ activity sets one.
  [[nodiscard]] std::int64_t overdue_at(const running_call& call) const {
    const auto& kind = *channel_.actor.kind;
    if (kind.activity.time_limit.count() <= 0 || kind.reads_only_json()) return never;
    const auto heartbeat_at = call.next_save_at - (call.is_unsaved ? 0 : call_heartbeat::interval);
    return std::max(call.begun_at().value_or(node_.now()), heartbeat_at) + kind.activity.time_limit.count();
  }

  void check_time_limit() {
    check_at_ = never;
    bool is_overdue = false;
    tasks_.each([&, now = node_.now()](const calls::attempt& one) {
      const auto at = overdue_at(static_cast<const running_call&>(one));
      is_overdue = is_overdue || at <= now;
      if (at > now) check_at_ = std::min(check_at_, at);
    });
    if (std::exchange(is_listed_, is_overdue) == is_overdue) return;
    const auto& path = channel_.actor.port.path;
    if (!is_overdue) return node_.problems.end(problem_kind::worker_stuck, path);
    const auto& kind = *channel_.actor.kind;
    node_.problems.begin(problem_kind::worker_stuck, path,
                         "a call of the activity '" + kind.name + "' has run in its worker for more than " +
                             std::to_string(kind.activity.time_limit.count()) + " ms",
                         node_.clock.date());
  }

  task_channel channel_;
  node_context& node_ = channel_.actor.node;
  task_attempts tasks_{channel_, "call"};
  std::int64_t check_at_ = never;
  bool is_listed_ = false;
};

}  // namespace

std::unique_ptr<remote_calls> make_call_attempts(const remote_context& context) {
  return std::make_unique<call_attempts>(context);
}

}  // namespace posthorn::workers
