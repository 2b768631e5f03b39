#include "management/local/open_calls.hpp"

#include "actors/woken_together.hpp"
#include "broker/interfaces/actor_names.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/publishing/publish_path.hpp"
#include "durable/actor_registry.hpp"
#include "durable/kinds/actor_command.hpp"
#include "durable/requests/call_envelope.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/turns/recorded_replies.hpp"
#include "gateway/core/requester.hpp"
#include "management/local/node_publish_get.hpp"

#include <boost/container/small_vector.hpp>
#include <caf/send.hpp>

#include <utility>

namespace posthorn {
namespace {

// Ticks are multiples of this many milliseconds, so that many calls share one.
constexpr std::int64_t call_tick = 20;
constexpr std::int64_t first_reply_poll = 500, reply_poll_delay_max = 2000;

// A callback may run inside the call that causes it, and a thread must not lock a `std::shared_mutex` twice.
class nested_shared_lock {
public:
  explicit nested_shared_lock(std::shared_mutex& mutex) : outer_{std::exchange(held_, &mutex)} {
    if (outer_ != &mutex) lock_ = std::shared_lock{mutex};
  }
  ~nested_shared_lock() { held_ = outer_; }
  nested_shared_lock(const nested_shared_lock&) = delete;
  nested_shared_lock& operator=(const nested_shared_lock&) = delete;

private:
  static inline thread_local std::shared_mutex* held_ = nullptr;
  std::shared_mutex* outer_;
  std::shared_lock<std::shared_mutex> lock_;
};

void add_key_header(std::string_view key, field_table& to) {
  std::string value;
  value.reserve(requests::private_key_prefix.size() + key.size());
  value = requests::private_key_prefix;
  to.add(std::string{requests::key_header}, field_value::of_string(std::move(value.append(key))));
}

std::string correlation_of_call(std::uint64_t id, bool is_polled) {
  return std::string{is_polled ? requests::polled_prefix : ""} + std::to_string(id);
}

// With `received`, the poll is a receipt.
envelope_ptr make_reply_poll(call_fields poll, std::string_view key,
                             std::optional<std::string_view> received) {
  constexpr std::string_view body = "{}";
  poll.type = requests::poll_type;
  poll.is_persistent = !received;
  add_key_header(key, poll.headers);
  if (received) poll.headers.add(std::string{requests::received_header}, field_value::of_string(*received));
  return make_call_envelope(poll, std::as_bytes(std::span{body}));
}

}  // namespace

void open_calls::open(broker& running) {
  node_ = &running.context();
  const auto guarded = [weak = weak_from_this()](auto member) {
    return [weak, member](const auto& message) {
      const auto self = weak.lock();
      if (!self) return;
      const nested_shared_lock working{self->working_};
      if (!self->is_closed_) std::invoke(member, *self, message);
    };
  };
  const auto on_timer = guarded([](open_calls& self, const reply& due) {
    due.token == 0 ? self.on_tick() : self.ask_for_status(due.token);
  });
  timer_ = make_requester(*node_, {.on_reply = [on_timer, weak = weak_from_this()](const reply& due) {
    on_timer(due);
    return weak.expired();
  }});
  port_ = std::make_unique<request_port>(
      *node_, random_id(*node_), reply_thread::any,
      request_port::listener{guarded(&open_calls::on_reply), guarded(&open_calls::on_settled)});
}

void open_calls::close() {
  {
    const std::lock_guard alone{working_};
    if (std::exchange(is_closed_, true) || node_ == nullptr) return;
  }
  calls_.clear();
  send_receipts(wait_terms::never);
  port_->stop();
  caf::anon_send_exit(timer_, caf::exit_reason::user_shutdown);
  timer_ = nullptr;
  close_reply_mailbox(*node_, port_->address());
}

void open_calls::start(broker& running, http::actor_call call, completion done) {
  const nested_shared_lock working{working_};
  if (is_closed_) return done(refusal{refusal::kind::resource_error, "the node is stopping"});
  std::call_once(opened_, [&] { open(running); });
  auto& properties = call.message.properties;
  auto& headers = properties.headers ? *properties.headers : properties.headers.emplace();
  if (!call.key.empty() && call.message.is_admitted) add_key_header(call.key, headers);
  const bool needs_receipt = call.is_key_generated && call.waits_for == call_goal::reply;
  const auto now = node_->now();
  const wait_terms terms{
      .goal = call.waits_for,
      .deadline = call.waits_for == call_goal::confirm ? wait_terms::never : now + call.within.count(),
      .delay_min = needs_receipt && node_->others != nullptr ? first_reply_poll : 0,
      .delay_max = reply_poll_delay_max,
      .calls_per_millisecond = 2,
      .is_confirm_reported = true,
      .needs_receipt = needs_receipt};
  open_call entry{std::move(done), call.message.routing_key, std::move(call.key), needs_receipt};

  // Any handler may learn the shared address, so the id is what keeps it from answering the calls of others.
  auto id = random_id_in_turn(*node_);
  std::unique_lock held{mutex_};
  while (id == 0 || calls_.find(id) != nullptr) id = random_id(*node_);
  auto received = needs_receipt ? calls_.receipts().take(entry.actor) : std::string{};
  calls_.start(id, std::move(entry), terms, now);
  arm(now);
  held.unlock();

  if (needs_receipt)
    headers.add(std::string{requests::waits_until_header}, field_value::of_long(terms.deadline));
  if (!received.empty())
    headers.add(std::string{requests::received_header}, field_value::of_string(std::move(received)));
  if (call.waits_for != call_goal::confirm) {
    properties.reply_to = port_->address();
    properties.correlation_id = correlation_of_call(id, needs_receipt);
    if (call.waits_for == call_goal::status) properties.correlation_id->insert(0, requests::unawaited_prefix);
  } else if (call.is_key_generated) {
    headers.add(std::string{requests::key_retention_header},
                field_value::of_long(requests::generated_key_retention.count()));
  }
  route_publish(running, std::move(call.message),
                [self = shared_from_this(), id, goal = call.waits_for](routed_publish routed) {
                  self->send(id, goal, std::move(routed));
                });
}

void open_calls::send(call_id id, call_goal goal, routed_publish routed) {
  const nested_shared_lock working{working_};
  if (is_closed_) return;
  if (routed.refused) return refuse(id, std::move(*routed.refused));
  if (routed.queues.empty()) return refuse(id, {refusal::kind::not_found, "no actor can have this name"});
  // A conflict that the actor finds leaves a dead letter.
  if (goal == call_goal::status && is_known_conflict(*node_, *routed.message)) {
    constexpr std::string_view body = "{}";
    std::unique_lock held{mutex_};
    const auto step = calls_.reject(id);
    held.unlock();
    if (step)
      step.call->done(make_call_envelope({.type = requests::conflict_type}, std::as_bytes(std::span{body})));
    return;
  }
  const auto to = receiving_port(*node_, *routed.queues.front());
  // A thread that is woken may preempt this one, which must hold no lock then. The I/O thread wakes the actors of several
  // calls together.
  std::optional<woken_together> at_the_end;
  if (!woken_together::is_active()) at_the_end.emplace();
  port_->post({&to, 1}, routed.message, [this, id](std::uint64_t number) {
    const std::lock_guard guard{mutex_};
    calls_.on_sent(id, number);
  });
}

void open_calls::send_poll(const envelope_ptr& poll) {
  std::optional<woken_together> at_the_end;
  if (!woken_together::is_active()) at_the_end.emplace();
  if (poll) port_->send(poll);
}

void open_calls::send_receipts(std::int64_t due_by) {
  std::unique_lock held{mutex_};
  const auto due = calls_.receipts().take_due(due_by);
  held.unlock();
  const woken_together at_the_end;
  for (const auto& [actor, keys] : due) {
    // A finished run sleeps at once. Waking each run again would cost more than its record, which goes with the run.
    const auto kind = node_->actors->find_kind(kind_in_name(actor));
    if (kind && kind->is_workflow && !node_->actors->find_awake(actor)) continue;
    send_poll(make_reply_poll({.to = actor}, "receipt", keys));
  }
}

void open_calls::refuse(call_id id, refusal why) {
  std::unique_lock held{mutex_};
  const auto step = calls_.reject(id);
  held.unlock();
  if (step) step.call->done(std::move(why));
}

void open_calls::on_settled(const settled& confirms) {
  boost::container::small_vector<call_table<open_call>::step, 4> steps;
  const auto now = node_->now();
  std::unique_lock held{mutex_};
  for (const auto& run : confirms.settlements) {
    for (auto number = run.first; number <= run.last; ++number) {
      if (auto step = calls_.on_settled(number, run.rejected, now)) steps.push_back(std::move(step));
    }
  }
  arm(now);
  held.unlock();
  for (const auto& step : steps) {
    if (step.what == call_event::repeat) {  // This thread may be inside of a post.
      caf::anon_send(timer_, reply{step.id, done{}});
    } else if (step.what == call_event::rejected) {
      step.call->done(
          refusal{refusal::kind::precondition_failed, "a queue is full and rejected the message"});
    } else {
      step.call->done(step.reply);
    }
  }
}

void open_calls::on_reply(const envelope_ptr& message) {
  auto answer = requests::call::of(message->properties());
  if (answer.correlation.starts_with(requests::polled_prefix)) {
    if (answer.is_pending()) return;
    answer.correlation.remove_prefix(requests::polled_prefix.size());
  } else if (answer.correlation.starts_with(requests::unawaited_prefix)) {
    answer.correlation.remove_prefix(requests::unawaited_prefix.size());
  }
  const auto now = node_->now();
  std::unique_lock held{mutex_};
  const auto step = calls_.on_reply(call_id_in(answer.correlation), message, now);
  arm(now);
  held.unlock();
  if (step) step.call->done(step.reply);
}

// The poll follows the message through the mailbox. So the first reply is the conflict if there is one, and it comes at
// once even if the handler defers its own reply.
void open_calls::ask_for_status(call_id id) {
  std::unique_lock held{mutex_};
  const auto* const call = calls_.find(id);
  const auto poll = call != nullptr ? poll_for(id, *call) : envelope_ptr{};
  held.unlock();
  send_poll(poll);
}

envelope_ptr open_calls::poll_for(call_id id, const open_call& call) const {
  // An empty receipt bypasses the mailbox.
  const auto received = call.needs_receipt ? std::optional<std::string_view>{""} : std::nullopt;
  const auto correlation = correlation_of_call(id, call.needs_receipt);
  return make_reply_poll({.to = call.actor, .reply_to = port_->address(), .correlation = correlation},
                         call.key, received);
}

void open_calls::on_tick() {
  const auto now = node_->now();
  send_receipts(now);
  std::unique_lock held{mutex_};
  while (const auto step = calls_.next(now)) {
    const bool repeats = step.what == call_event::repeat;
    const auto poll = repeats ? poll_for(step.id, *step.call) : envelope_ptr{};
    if (repeats) calls_.on_repeated(step.id, now);
    held.unlock();
    repeats ? send_poll(poll) : std::exchange(step.call->done, nullptr)(step.reply);
    held.lock();
  }
  calls_.on_timer();
  arm(node_->now());
}

void open_calls::arm(std::int64_t now) {
  if (const auto delay = calls_.take_timer(now, call_tick))
    caf::delayed_anon_send(timer_, std::chrono::milliseconds{*delay}, reply{0, done{}});
}

}  // namespace posthorn
