#include "posthorn/activity.hpp"

#include "broker/interfaces/requests.hpp"
#include "durable/activities/running_call.hpp"
#include "durable/activities/worker_calls.hpp"
#include "durable/calls/call_heartbeat.hpp"

namespace posthorn {

activity_call::activity_call(const raw_turn& of) : activity_call{of.idempotency_key(), of.attempts()} {}

activity_call::activity_call(running_call& of)
    : key_{of.idempotency_key},
      attempts_{of.request.attempts},
      stop_{of.stop.get_token()},
      last_progress_{of.earlier_progress},
      step_key_{of.step_key},
      running_{of.weak_from_this()} {}

const std::stop_token& activity_call::stop_token() const noexcept {
  if (const auto running = running_.lock()) running->can_notice_stop = true;
  return stop_;
}

bool activity_call::goes_on() const noexcept {
  if (!stop_.stop_requested()) return true;
  if (const auto running = running_.lock()) running->can_notice_stop = true;
  return false;
}

bool activity_call::heartbeat() {
  if (const auto running = running_.lock()) running->on_heartbeat(std::nullopt);
  return goes_on();
}

bool activity_call::heartbeat(std::string_view progress) {
  if (progress.size() > call_heartbeat::progress_size_max) {
    throw permanent_failure{"the progress of a heartbeat has " + std::to_string(progress.size()) +
                            " bytes: use at most " + std::to_string(call_heartbeat::progress_size_max)};
  }
  if (const auto running = running_.lock()) running->on_heartbeat(progress);
  return goes_on();
}

bool activity_call::write_json(std::string_view output, std::string_view json) {
  const auto running = running_.lock();
  // The attempt has ended, or a test has made this object.
  if (!running) return false;
  if (running->write(output, json)) return true;
  running->can_notice_stop = true;
  return false;
}

}  // namespace posthorn

namespace posthorn::detail {

unknown_fields unknown_fields_in(const running_call& call) {
  return unknown_fields_of(*call.request.message);
}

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
