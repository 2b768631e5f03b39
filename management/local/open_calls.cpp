#include "management/local/open_calls.hpp"

#include "actors/woken_together.hpp"
#include "broker/interfaces/actor_names.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/publishing/publish_path.hpp"
#include "durable/actor_registry.hpp"
#include "durable/kinds/actor_command.hpp"
#include "durable/requests/reply_mailbox.hpp"
#include "durable/turns/key_epochs.hpp"
#include "gateway/core/requester.hpp"
#include "management/local/node_publish_get.hpp"

#include <caf/actor_companion.hpp>
#include <caf/send.hpp>

#include <algorithm>
#include <charconv>
#include <utility>

namespace posthorn {
namespace {

using call_end = http::actor_call::end;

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
envelope_ptr make_reply_poll(std::string_view actor, std::string_view key,
                             std::optional<std::string_view> received, basic_properties properties) {
  constexpr std::string_view body = "{}";
  properties.type = requests::poll_type;
  properties.content_type = "application/json";
  auto& headers = properties.headers.emplace();
  add_key_header(key, headers);
  if (received) headers.add(std::string{requests::received_header}, field_value::of_string(*received));
  if (!received) properties.delivery_mode = std::uint8_t{2};
  std::string encoded;
  encode_properties(properties, encoded);
  return make_envelope("", actor, std::as_bytes(std::span{encoded}), /*persistent=*/!received,
                       std::as_bytes(std::span{body}));
}

}  // namespace

void open_calls::open(broker& running) {
  node_ = &running.context();
  id_ = node_context::next_id<connection_id>(node_->last_connection);
  // A reply to a call from before a restart must not be taken for one of these.
  address_ = "clients/" + std::to_string(id_.value) + "-calls-" + std::to_string(random_id(*node_));
  const auto weak = weak_from_this();
  publisher_ = caf::actor_cast<connection_actor>(node_->system.spawn<caf::actor_companion, caf::hidden>());
  caf::actor_cast<caf::actor_companion*>(publisher_)->on_enqueue([weak](caf::mailbox_element_ptr element) {
    const auto& content = element->content();
    if (const auto self = weak.lock(); self && content.match_elements<settled>())
      self->on_settled(content.get_as<settled>(0));
  });
  timer_ = make_requester(*node_, {.on_reply = [weak](const reply& due) {
    const auto self = weak.lock();
    if (!self) return true;
    const nested_shared_lock working{self->working_};
    if (!self->is_closed_) due.token == 0 ? self->on_tick() : self->ask_for_status(due.token);
    return false;
  }});
  open_reply_mailbox(*node_, address_, reply_thread::any, [weak](const envelope_ptr& message) {
    if (const auto self = weak.lock()) self->on_reply(message);
  });
}

void open_calls::close() {
  {
    const std::lock_guard alone{working_};
    if (std::exchange(is_closed_, true) || node_ == nullptr) return;
  }
  calls_.clear();
  send_receipts(never);
  auto* const companion = caf::actor_cast<caf::actor_companion*>(publisher_);
  companion->on_exit();
  companion->cleanup(caf::exit_reason::user_shutdown, node_->system.dummy_execution_unit());
  caf::anon_send_exit(timer_, caf::exit_reason::user_shutdown);
  publisher_ = nullptr;
  timer_ = nullptr;
  close_reply_mailbox(*node_, address_);
}

void open_calls::start(broker& running, http::actor_call call, completion done) {
  const nested_shared_lock working{working_};
  if (is_closed_) return done(refusal{refusal::kind::resource_error, "the node is stopping"});
  std::call_once(opened_, [&] { open(running); });
  auto& properties = call.message.properties;
  auto& headers = properties.headers ? *properties.headers : properties.headers.emplace();
  if (!call.key.empty()) add_key_header(call.key, headers);
  const bool needs_receipt = call.is_key_generated && call.waits_for == call_end::reply;
  const auto now = node_->now();
  const auto deadline = call.waits_for == call_end::confirm ? never : now + call.within.count();
  const bool polls = needs_receipt && node_->others != nullptr;
  open_call entry{.done = std::move(done),
                  .actor = call.message.routing_key,
                  .key = std::move(call.key),
                  .waits_for = call.waits_for,
                  .needs_receipt = needs_receipt,
                  .deadline = deadline};

  // Any handler may learn the shared address, so the id is what keeps it from answering the calls of others.
  auto id = random_id(*node_);
  std::unique_lock held{mutex_};
  while (id == 0 || calls_.contains(id)) id = random_id(*node_);
  auto received = needs_receipt ? receipts_.take(entry.actor) : std::string{};
  // With many open calls, a late reply is more likely than a lost one.
  entry.poll_delay = first_reply_poll + std::ssize(calls_) / 2;
  set_due(id, entry, polls ? std::min(deadline, now + entry.poll_delay) : deadline);
  calls_.emplace(id, std::move(entry));
  held.unlock();

  if (needs_receipt) headers.add(std::string{requests::waits_until_header}, field_value::of_long(deadline));
  if (!received.empty())
    headers.add(std::string{requests::received_header}, field_value::of_string(std::move(received)));
  if (call.waits_for != call_end::confirm) {
    properties.reply_to = address_;
    properties.correlation_id = correlation_of_call(id, needs_receipt);
  }
  call.message.is_admitted = true;
  route_publish(running, std::move(call.message), [self = shared_from_this(), id](routed_publish routed) {
    const nested_shared_lock still_working{self->working_};
    if (self->is_closed_) return;
    if (routed.refused) return self->refuse(id, std::move(*routed.refused));
    if (routed.queues.empty())
      return self->refuse(id, {refusal::kind::not_found, "no actor can have this name"});
    self->post(*receiving_port(*self->node_, *routed.queues.front()), std::move(routed.message), id);
  });
}

// `id` is 0 if no call waits for the confirm. The I/O thread wakes the actors of several calls together.
void open_calls::post(queue_port& to, envelope_ptr message, call_id id) {
  // A thread that is woken may preempt this one, which must hold no lock then.
  std::optional<woken_together> at_the_end;
  if (!woken_together::is_active()) at_the_end.emplace();
  publish_batch batch{publisher_, id_, {}};
  const std::lock_guard in_order{order_mutex_};
  batch.messages.push_back({std::move(message), {id_.value << 16U | 1U}, ++last_number_});
  if (id != 0) {
    const std::lock_guard guard{mutex_};
    unconfirmed_.emplace(last_number_, id);
  }
  to.post(std::move(batch));
}

void open_calls::post_poll(envelope_ptr poll) {
  if (!poll || node_->stopping) return;
  if (const auto port = node_->actors->find(poll->routing_key())) post(*port, std::move(poll), 0);
}

void open_calls::send_receipts(std::int64_t due_by) {
  std::unique_lock held{mutex_};
  const auto due = receipts_.take_due(due_by);
  held.unlock();
  const woken_together at_the_end;
  for (const auto& [actor, keys] : due) {
    // A finished run sleeps at once. Waking each run again would cost more than its record, which goes with the run.
    const auto kind = node_->actors->find_kind(kind_in_name(actor));
    if (kind && kind->is_workflow && !node_->actors->find_awake(actor)) continue;
    post_poll(make_reply_poll(actor, "receipt", keys, {}));
  }
}

template <class Change>
void open_calls::update(call_id id, const Change& change) {
  std::unique_lock held{mutex_};
  const auto found = calls_.find(id);
  if (found == calls_.end()) return;
  auto& call = found->second;
  change(call);
  const bool has_waited = call.reply || call.is_late || call.waits_for == call_end::confirm;
  if (!has_waited) return;
  set_due(id, call, never);
  if (!call.is_confirmed && call.waits_for != call_end::reply) return;
  const auto done = std::exchange(call.done, nullptr);
  const outcome how{call.reply};
  if (!call.needs_receipt || !call.reply) {
    calls_.erase(found);
  } else if (call.is_confirmed) {  // Until then, a proxy may repeat the request, so its key has to stay.
    receipts_.add(std::move(call.actor), std::move(call.key), node_->now());
    arm(receipts_.next_due().value_or(never));
    calls_.erase(found);
  }
  held.unlock();
  if (done) done(how);
}

void open_calls::refuse(call_id id, refusal why) {
  std::unique_lock held{mutex_};
  const auto call = calls_.extract(id);
  if (call.empty()) return;
  set_due(id, call.mapped(), never);
  held.unlock();
  if (call.mapped().done) call.mapped().done(std::move(why));
}

void open_calls::on_settled(const settled& confirms) {
  const nested_shared_lock working{working_};
  if (is_closed_) return;
  const auto call_of = [this](std::uint64_t number) {
    const std::lock_guard guard{mutex_};
    const auto found = unconfirmed_.extract(number);
    return found.empty() ? 0 : found.mapped();
  };
  for (const auto& run : confirms.settlements) {
    for (auto number = run.first; number <= run.last; ++number) {
      const auto id = call_of(number);
      if (run.rejected) {
        refuse(id, {refusal::kind::precondition_failed, "a queue is full and rejected the message"});
        continue;
      }
      update(id, [this, id](open_call& call) {
        call.is_confirmed = true;
        if (call.waits_for == call_end::status && !call.reply) caf::anon_send(timer_, reply{id, done{}});
      });
    }
  }
}

void open_calls::on_reply(const envelope_ptr& message) {
  const nested_shared_lock working{working_};
  if (is_closed_) return;
  auto digits = correlation_id_of(message->properties()).value_or("");
  if (digits.starts_with(requests::polled_prefix)) {
    const auto type = text_property(message->properties(), property::type);
    if (type == requests::pending_type || type == requests::unknown_type) return;
    digits.remove_prefix(requests::polled_prefix.size());
  }
  call_id id = 0;
  std::from_chars(digits.data(), digits.data() + digits.size(), id);
  update(id, [&message](open_call& call) {
    if (!call.reply) call.reply = message;
  });
}

// The poll follows the message through the mailbox. So the first reply is the conflict if there is one, and it comes at
// once even if the handler defers its own reply.
void open_calls::ask_for_status(call_id id) {
  envelope_ptr poll;
  update(id, [&](const open_call& call) { poll = poll_for(id, call); });
  post_poll(std::move(poll));
}

envelope_ptr open_calls::poll_for(call_id id, const open_call& call) const {
  basic_properties properties;
  properties.reply_to = address_;
  properties.correlation_id = correlation_of_call(id, call.needs_receipt);
  // An empty receipt bypasses the mailbox.
  const auto received = call.needs_receipt ? std::optional<std::string_view>{""} : std::nullopt;
  return make_reply_poll(call.actor, call.key, received, std::move(properties));
}

void open_calls::on_tick() {
  const auto now = node_->now();
  send_receipts(now);
  std::unique_lock held{mutex_};
  while (!due_.empty() && due_.begin()->first <= now) {
    const auto id = due_.begin()->second;
    held.unlock();
    envelope_ptr poll;
    update(id, [&](open_call& call) {
      call.is_late = call.deadline <= now;
      if (call.is_late) return;
      if (call.is_confirmed) poll = poll_for(id, call);
      if (call.is_confirmed && call.poll_delay < reply_poll_delay_max) call.poll_delay *= 2;
      set_due(id, call, std::min(call.deadline, now + call.poll_delay));
    });
    post_poll(std::move(poll));
    held.lock();
  }
  expects(!ticks_.empty(), "each tick was set");
  ticks_.erase(ticks_.begin());
  arm(std::min(due_.empty() ? never : due_.begin()->first, receipts_.next_due().value_or(never)));
}

void open_calls::set_due(call_id id, open_call& call, std::int64_t due) {
  if (call.due != never) due_.erase({call.due, id});
  call.due = due;
  if (due != never) due_.emplace_hint(due_.end(), due, id);
  arm(due);
}

void open_calls::arm(std::int64_t due) {
  if (due == never) return;
  const auto at = due - due % call_tick + call_tick;
  if (!ticks_.empty() && *ticks_.begin() <= at) return;
  ticks_.insert(at);
  caf::delayed_anon_send(timer_, std::chrono::milliseconds{std::max<std::int64_t>(at - node_->now(), 1)},
                         reply{0, done{}});
}

}  // namespace posthorn
