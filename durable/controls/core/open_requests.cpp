#include "durable/controls/core/open_requests.hpp"

#include "access/definitions/definitions_entry.hpp"
#include "base/answer_field.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/node_context.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/wait_reasons.hpp"
#include "mailbox/message/properties.hpp"

#include <caf/action.hpp>

namespace posthorn::control {
namespace {

call_outcome failed_request(failure_kind kind, const std::string& why) {
  return {{}, call_failure{kind, why}};
}

call_outcome outcome_of_reply(const envelope& reply, std::string_view type) {
  if (type == requests::conflict_type)
    return failed_request(failure_kind::invalid, "this key was used for another request: use a new key");
  if (type == error_reply_type) {
    const bool is_missing = requests::options::of(reply.properties()).is_not_found;
    return failed_request(is_missing ? failure_kind::not_found : failure_kind::invalid, error_in(reply));
  }
  if (type != failure_type) return {object_in(reply.body())};
  const boost::json::value why = object_in(reply.body());
  return failed_request(
      std::min(static_cast<failure_kind>(number_at(why, "kind")), failure_kind::unavailable),
      text_at(why, "text"));
}

}  // namespace

void open_requests::open_port() {
  const auto take = [weak = weak_from_this()](const envelope_ptr& reply) {
    if (const auto alive = weak.lock()) alive->on_reply(*reply);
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
  const auto correlation = std::to_string(++last_request_);
  const auto message = envelope_of(request, port_->address(), correlation);
  const auto now = node_.now();
  open_.emplace(correlation, entry{message, std::move(done), now + within.count(), now + first_delay});
  held.unlock();
  port_->send(message);
  arm_timer();
}

void open_requests::on_reply(const envelope& reply) {
  const auto type = text_property(reply.properties(), property::type).value_or("");
  std::unique_lock held{mutex_};
  const auto found = open_.find(correlation_id_of(reply.properties()).value_or(""));
  if (found == open_.end() || type == requests::pending_type) return;
  const auto answered = open_.extract(found);
  held.unlock();
  answered.mapped().done(outcome_of_reply(reply, type));
}

void open_requests::arm_timer() {
  if (const std::lock_guard guard{mutex_}; open_.empty() || std::exchange(is_armed_, true)) return;
  auto& clock = node_.system.clock();
  clock.schedule(clock.now() + std::chrono::milliseconds{tick_interval},
                 caf::make_action([weak = weak_from_this()] {
                   if (const auto alive = weak.lock()) alive->on_timer();
                 }));
}

void open_requests::on_timer() {
  const std::lock_guard running{timer_mutex_};
  std::vector<envelope_ptr> repeated;
  std::vector<entry> late;
  std::unique_lock held{mutex_};
  if (is_stopped_) return;
  is_armed_ = false;
  const auto now = node_.now();
  for (auto at = open_.begin(); at != open_.end();) {
    const auto here = at++;
    if (auto& one = here->second; one.deadline <= now) {
      late.push_back(std::move(open_.extract(here).mapped()));
    } else if (one.repeat_at <= now) {
      one.delay = std::min(2 * one.delay, delay_max);
      one.repeat_at = now + one.delay;
      repeated.push_back(one.message);
    }
  }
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
  arm_timer();
}

void open_requests::stop() {
  decltype(open_) dropped;  // is destroyed after the locks are released
  const std::lock_guard running{timer_mutex_};
  const std::lock_guard guard{mutex_};
  dropped.swap(open_);
  is_stopped_ = true;
  if (port_) port_->stop();
}

}  // namespace posthorn::control
