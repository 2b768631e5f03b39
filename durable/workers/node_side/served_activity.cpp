#include "durable/workers/node_side/served_activity.hpp"

#include "broker/interfaces/requests.hpp"
#include "durable/activities/worker_calls.hpp"
#include "durable/workers/node_side/call_attempts.hpp"

namespace posthorn::workers {

namespace {

void pass_calls_to_queue(actor_kind& kind) {
  expects(kind.forms.size() == 1, "an activity has one message");
  const auto& form = kind.forms.begin()->second;
  expects(form.schema && form.reply_schema, "an activity with a queue has schemas");
  const auto accepted = kind.handlers;
  const auto on_request = workflows::serve_by_workers(kind, *form.schema, *form.reply_schema);
  for (const auto& [type, handler] : accepted) {
    if (!type.starts_with("posthorn.")) kind.handlers[type] = on_request;
  }
}

}  // namespace

void make_served_activity(actor_kind& kind) {
  kind.may_wait = false;
  kind.activity.reports_failures = true;
  if (kind.worker_queue) return pass_calls_to_queue(kind);
  kind.rules.priority_max = requests::urgent_priority;
  // The queue takes cancellations itself. The handler only tells senders that it accepts them.
  kind.handlers[std::string{requests::cancel_type}] = [](raw_turn&, std::span<const std::byte>, body_format) {
  };
  kind.activity.run = [](running_call&, std::span<const std::byte>, body_format) {
    expects(false, "a worker runs this activity");
    return activity_work::reply{};
  };
  kind.activity.make_remote = make_call_attempts;
}

}  // namespace posthorn::workers
