#include "posthorn/slim/activity.hpp"

#include "broker/interfaces/requests.hpp"
#include "durable/activities/worker_calls.hpp"

namespace posthorn::detail {

actor_kind activity_kind(const actor_kind& from, activity_work work, capnp::StructSchema request,
                         capnp::StructSchema result) {
  auto out = from;
  out.may_wait = false;
  out.activity = std::move(work);
  out.activity.time_limit = out.supervision.handler_limit;
  out.activity.reports_failures = true;
  if (out.activity.run) {
    out.rules.priority_max = requests::urgent_priority;
    // The activity's queue takes these messages itself. The handler only lets senders know that it accepts them.
    out.handlers[std::string{requests::cancel_type}] = [](raw_turn&, std::span<const std::byte>,
                                                          body_format) {};
  } else {
    add_handler(out, type_text(request.getProto().getId()), request,
                workflows::serve_by_workers(out, request, result));
  }
  // Without a callback and workers there is no handler, and `node::add` rejects the activity.
  if (out.forms.contains(struct_name(request))) set_reply_type(out, request, result);
  return out;
}

}  // namespace posthorn::detail
