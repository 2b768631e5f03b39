#include "durable/controls/core/open_requests.hpp"

#include "access/definitions/definitions_entry.hpp"
#include "base/answer_field.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/node_context.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/wait_reasons.hpp"

#include <caf/action.hpp>

namespace posthorn::control {
namespace {

call_outcome failed_request(failure_kind kind, const std::string& why) {
  return {{}, call_failure{kind, why}};
}

call_outcome outcome_of_reply(const envelope& reply, const requests::call& decoded) {
  const auto type = decoded.type;
  if (type == requests::conflict_type)
    return failed_request(failure_kind::invalid, "this key was used for another request: use a new key");
  if (type == error_reply_type)
    return failed_request(decoded.is_not_found ? failure_kind::not_found : failure_kind::invalid,
                          error_in(reply));
  if (type != failure_type) return {object_in(reply.body())};
  const boost::json::value why = object_in(reply.body());
  return failed_request(
      std::min(static_cast<failure_kind>(number_at(why, "kind")), failure_kind::unavailable),
      text_at(why, "text"));
}

}  // namespace

void open_requests::open_port() {
  const auto take = [weak = weak_from_this()](const envelope_ptr& reply) {
    if (const auto alive = weak.lock()) alive->on_reply(reply);
  };
  auto made = std::make_unique<request_port>(node_, random_id(node_), reply_thread::mailbox,
                                             request_port::listener{take});
  const std::lock_guard guard{mutex_};
  port_ = std::move(made);
  if (is_stopped_) port_->stop();
}

void open_requests::ask(const builtin_request& request, completion done, std::chrono::milliseconds within) {
  if (node_.stopping) return done(failed_request(failure_kind::unavailable, "the node is stopping"));
  if (std::max(request.to.size(), request.type.size()) > envelope::name_size_max ||
      !node_.durable->knows(request.to))
    return done(
        failed_request(failure_kind::not_found, "there is no actor " + in_quotes(shortened(request.to))));
  std::call_once(opened_, [this] { open_port(); });
  std::unique_lock held{mutex_};
  if (open_.size() >= count_max || is_stopped_) {
    held.unlock();
    return done(failed_request(failure_kind::unavailable,
                               "too many control calls wait on this node: try again later"));
  }
  const auto message = envelope_of(request, port_->address(), std::to_string(++last_request_));
  const auto now = node_.now();
  open_.start(last_request_, {message, std::move(done)},
              {.deadline = now + within.count(), .delay_min = first_delay, .delay_max = delay_max}, now);
  arm_timer();
  held.unlock();
  port_->send(message);
}

void open_requests::on_reply(const envelope_ptr& reply) {
  const auto decoded = requests::call::of(reply->properties());
  if (decoded.type == requests::pending_type) return;
  std::unique_lock held{mutex_};
  const auto step = open_.on_reply(call_id_in(decoded.correlation), reply, node_.now());
  held.unlock();
  if (step) step.call->done(outcome_of_reply(*reply, decoded));
}

void open_requests::arm_timer() {
  const auto delay = open_.take_timer(node_.now(), tick_interval);
  if (!delay) return;
  auto& clock = node_.system.clock();
  clock.schedule(clock.now() + std::chrono::milliseconds{*delay}, caf::make_action([weak = weak_from_this()] {
                   if (const auto alive = weak.lock()) alive->on_timer();
                 }));
}

void open_requests::on_timer() {
  const std::lock_guard running{timer_mutex_};
  std::vector<envelope_ptr> repeated;
  std::vector<entry> late;
  std::unique_lock held{mutex_};
  if (is_stopped_) return;
  open_.on_timer();
  const auto now = node_.now();
  while (const auto step = open_.next(now)) {
    if (step.what == call_event::repeat) {
      repeated.push_back(step.call->message);
      open_.on_repeated(step.id, now);
    } else {
      late.push_back(std::move(*step.call));
    }
  }
  arm_timer();
  held.unlock();
  for (const auto& message : repeated) port_->send(message);
  wait_reasons reasons{node_};
  for (const auto& one : late) {
    const auto to = one.message->routing_key();
    one.done(failed_request(
        failure_kind::timeout,
        with_wait_reason(in_quotes(to) + " did not reply in time, and may still handle the request",
                         reasons.of(to))));
  }
}

void open_requests::stop() {
  decltype(open_) dropped;  // is destroyed after the locks are released
  const std::lock_guard running{timer_mutex_};
  const std::lock_guard guard{mutex_};
  std::swap(dropped, open_);
  is_stopped_ = true;
  if (port_) port_->stop();
}

}  // namespace posthorn::control
