// A session's publishes: admission, routing, forwarding and settlement.
#include "broker/queues/dead_letters/kept_queue.hpp"
#include "broker/queues/topology/scheduled_delivery.hpp"
#include "gateway/core/session_activity.hpp"
#include "mailbox/message/carbon_copies.hpp"
#include "mailbox/message/expiration.hpp"
#include "mailbox/message/link_parcel.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::gateway {

namespace {

inline bool headers_affect_route(bytes properties) {
  return has_headers(properties) && (may_name_copies(properties) || is_scheduled(properties));
}

[[gnu::cold]] refusal body_too_large(std::uint64_t size, std::uint64_t size_max) {
  return {refusal::kind::precondition_failed, "message size " + std::to_string(size) +
                                                  " is larger than configured max size " +
                                                  std::to_string(size_max)};
}

}  // namespace

// --- admission ----------------------------------------------------------------------------------------------------

bool broker_session::admit() {
  const bool is_clear = active_ && snapshot_ && lease_ != lease_state::awaited && active_->alarm.empty() &&
                        !active_->quota && !node_.publishes.is_contended() && !node_.quotas->is_in_use();
  return is_clear || admit_slowly();
}

bool broker_session::admit_slowly() {
  if (waits_for_lease()) return false;
  if (auto& a = active(); !a.alarm.empty()) {
    set_blocked(a.alarm);
    a.alarm_blocks = true;
    connection_.stall();
    return false;
  }
  return !waits_for_room(node_.publishes) && !waits_for_quota();
}

const std::string& broker_session::alarm() { return active().alarm; }

bool broker_session::admit_despite_alarm() {
  if (active().alarm.empty()) return admit();
  return !waits_for_lease() && !waits_for_room(node_.publishes) && !waits_for_quota();
}

void broker_session::defer_for_alarm() {
  auto& a = active();
  expects(!a.alarm.empty(), "only an alarm defers a publish");
  set_blocked(a.alarm);
  a.alarm_defers = true;
}

bool broker_session::is_blocked() {
  return !active().alarm.empty() || node_.quotas->blocking_wait(*vhost_->account);
}

bool broker_session::admit_granted() { return is_blocked() ? !waits_for_lease() : admit(); }

// The end of an alarm and each settlement are events, after which `finish_credit` asks again. Quotas are polled.
std::uint32_t broker_session::grantable(std::uint32_t wanted) {
  auto& a = active();
  const auto quota = node_.quotas->blocking_wait(*vhost_->account);
  if (quota) retry_after(quota->ask_again_after);
  const bool exceeds_budget =
      node_.publishes.is_contended() && a.traffic.in_flight() != 0 && !has_little_in_flight(0);
  if (quota || !a.alarm.empty() || a.traffic.is_half_full() || exceeds_budget) {
    a.awaits_grantable = true;
    return 0;
  }
  // A rate quota stalls the input for each publish, so the credit is what passes in a tenth of a second.
  const auto rate = node_.quotas->rate_of(*vhost_->account);
  return rate < 0 ? wanted : static_cast<std::uint32_t>(std::min<std::int64_t>(wanted, rate / 10 + 1));
}

// The whole body is reserved now, so that every upload that has begun can end.
std::optional<publish_budget::share> broker_session::admit_upload(std::size_t size) {
  if (waits_for_room(node_.uploads)) return std::nullopt;
  return publish_budget::share{node_.uploads, size};
}

bool broker_session::waits_for_lease() {
  if (lease() != lease_state::awaited) return false;
  stall_for(lease_poll_interval);
  return true;
}

bool broker_session::waits_for_quota() {
  auto& a = *active_;
  if (!node_.quotas->is_in_use() && !a.quota) return false;
  const bool was_blocked = a.quota && a.quota->blocks();
  a.quota = node_.quotas->admit(*vhost_->account, &a.quota_slot, a.traffic.in_flight(),
                                quota_registry::time{actor_status::now()});
  if (a.quota && a.quota->blocks()) {
    set_blocked(a.quota->text());
  } else if (was_blocked) {
    set_blocked({});
  }
  if (a.quota) stall_for(a.quota->ask_again_after);
  return a.quota.has_value();
}

void broker_session::retry_after(std::chrono::nanoseconds delay) {
  if (!std::exchange(is_retry_timed_, true))
    connection_.call_after(delay, [this] { is_retry_timed_ = false; });
}

void broker_session::stall_for(std::chrono::nanoseconds delay) {
  retry_after(delay);
  connection_.stall();
}

// An eighth of the budget is kept for connections with few unsettled publishes, in equal shares, so that they need not
// wait behind those that publish as fast as they can.
bool broker_session::has_little_in_flight(std::size_t other_in_flight) const {
  const auto connections = 1 + connection_.server().connections.load(std::memory_order_relaxed);
  return active_->traffic.in_flight() + other_in_flight < node_.publishes.max() / 8 / connections;
}

bool broker_session::waits_for_room(publish_budget& of, std::size_t other_in_flight) {
  auto& a = active();
  if (!of.is_contended() || a.has_room_in == &of) return false;
  if (&of == &node_.publishes && has_little_in_flight(other_in_flight)) return false;
  a.in_line = a.in_line || of.wait([to = connection_.handle(), &a, &of] {
    if (to.target.expired()) return false;
    to.mailbox->post([weak = to.target, &a, &of] {
      if (const auto alive = weak.lock()) {
        a.in_line = false;
        alive->run([&] { a.has_room_in = &of; });
        a.has_room_in = nullptr;
      }
      of.done();
    });
    return true;
  });
  if (a.in_line) connection_.stall();
  return a.in_line;
}

// Returns true if the client waits for a confirm or a commit, or its socket is not read until publishes are stored.
bool broker_session::waits_for_queues() const {
  const auto& a = *active_;
  return a.traffic.is_full() || std::ranges::any_of(a.channels, [&](const session_channel* c) {
           const bool is_unsettled = c->published.answered() < c->published.last();
           return c->committing != nullptr ? c->committing->publish_count() != 0 || is_unsettled
                                           : c->confirming && is_unsettled;
         });
}

// A client that waits for a confirm may wait until the alarm is over, so it is notified at once and can start its own timeout.
// Any other client is notified with its next publish, because a consumer may hang up when it is blocked [amqp 75].
void broker_session::on(const alarm_changed& message) {
  if (!is_open_ || !active_) return;
  active_->alarm = message.reason;
  if (!message.blocked) active_->alarm_blocks = active_->alarm_defers = false;
  if (!message.blocked || waits_for_queues()) set_blocked(message.reason);
}

// An empty reason means that the client is no longer blocked.
void broker_session::set_blocked(std::string_view reason) {
  const bool blocks = !reason.empty();
  if (std::exchange(active_->is_told_blocked, blocks) == blocks) return;
  excuse_deliveries();  // Only after the block does the node notice a client that has left.
  if (blocks) return connection_.state_machine().on_blocked(reason);
  connection_.state_machine().on_unblocked();
}

// --- routing ------------------------------------------------------------------------------------------------------

std::optional<refusal> broker_session::check_message(bytes properties, std::uint64_t body_size) const {
  if (const auto size_max = connection_.server().settings.message_size_max; body_size > size_max) [[unlikely]]
    return body_too_large(body_size, size_max);
  if (auto wrong = permissions_->fault_in(properties)) [[unlikely]] {
    // An administrator's link keeps any user-id.
    const auto* const who = permissions_->who();
    if (connection_.link() != nullptr && who != nullptr && who->may_administer() &&
        !invalid_expiration(expiration_of(properties).value_or("0")))
      return std::nullopt;
    return refusal{refusal::kind::precondition_failed, std::move(*wrong)};
  }
  return std::nullopt;
}

std::variant<const exchange_state*, refusal> broker_session::exchange_for(session_channel& c,
                                                                          std::string_view name) {
  if (c.may_publish_to != name) {
    if (auto no = permissions()->publish(name)) return std::move(*no);  // [amqp 71]
    c.may_publish_to = name;
  }
  const auto* exchange = snapshot().find_exchange(name);
  if (exchange != nullptr && !exchange->definition.internal) [[likely]]
    return exchange;
  const auto described = "exchange " + quoted_name(name) + " in vhost " + quoted_name(vhost_->name());
  if (exchange == nullptr) return refusal{refusal::kind::not_found, "no " + described};      // [amqp 21]
  return refusal{refusal::kind::access_refused, "cannot publish to internal " + described};  // [amqp 22]
}

std::optional<refusal> broker_session::check_exchange(session_channel& c, std::string_view name) {
  auto found = exchange_for(c, name);
  if (auto* no = std::get_if<refusal>(&found)) return std::move(*no);
  return std::nullopt;
}

std::optional<refusal> broker_session::route(session_channel& c, envelope_ptr& message,
                                             std::string_view key) {
  const auto& known = c.route;
  if (known.version == snapshot().route_version() && known.routing_key == key &&
      known.exchange == message->exchange() && !headers_affect_route(message->properties())) {
    if (known.guarded.empty()) [[likely]]
      return std::nullopt;
    return permissions_->sends(node_, *snapshot_).admit(known.guarded, message);
  }
  return find_route(c, message, key);
}

std::optional<refusal> broker_session::route(session_channel& c, const envelope_ptr& message,
                                             std::string_view key) {
  auto marked = message;
  if (auto no = route(c, marked, key); no || marked == message) return no;
  return permissions_->sends(node_, *snapshot_)
      .check(c.route.guarded, message->exchange(), message->properties());
}

std::optional<refusal> broker_session::find_route(session_channel& c, envelope_ptr& message,
                                                  std::string_view key) {
  if (connection_.link() != nullptr && !link_queue().empty() && message->exchange() != parcel_exchange)
      [[unlikely]]
    return route_to_link_queue(c, *message);
  auto source = exchange_for(c, message->exchange());
  if (auto* no = std::get_if<refusal>(&source)) return std::move(*no);
  const auto& exchange = *std::get<const exchange_state*>(source);
  const auto properties = message->properties();
  const bool by_headers = headers_affect_route(properties);
  if (auto wrong = by_headers ? invalid_copies(properties) : std::nullopt)  // [amqp 31]
    return refusal{refusal::kind::precondition_failed, std::move(*wrong)};
  if (auto no = permissions_->publish_topics(exchange, key, properties)) return no;
  auto& found = c.route;
  found.version = 0;
  // Live subscriptions may change during routing, so the version is read first.
  const auto version = snapshot_->route_version();
  // Each message of each connection has another number.
  const auto chance = (connection_.id().value << 32U) + ++active_->routed;
  if (auto no = active_->path.route(*snapshot_, exchange, *message, key, chance, found)) return no;
  found.replies.known = false;
  found.replies.consumers.clear();
  if (exchange.definition.name.empty()) connection_.server().replies->route(key, properties, found.replies);
  // A lookup takes about a microsecond; a comparison with each binding of a headers exchange may take any time.
  const bool key_decides = exchange.key_decides() && !exchange.leads_to_exchanges && !by_headers;
  connection_.worker().turn.spend(key_decides ? 16 : time_slice::look_every);
  // The route holds for the next message of these names, if nothing but the names has decided.
  if (key_decides && exchange.alternate.empty() && !found.queues.empty() && !found.replies.known) {
    found.version = version;
    if (found.exchange != message->exchange()) found.exchange = message->exchange();
    found.routing_key = key;
  }
  if (found.guarded.empty()) [[likely]]
    return std::nullopt;
  return permissions_->sends(node_, *snapshot_).admit(found.guarded, message);
}

// --- forwarding and settlement ------------------------------------------------------------------------------------

std::uint64_t broker_session::forward(session_channel& c, envelope_ptr message,
                                      const std::vector<queue_ptr>& queues, bool mandatory) {
  node_.mark_fan_out(message, queues.size());
  active_->path.record(*message, queues, c.route.figures,
                       {c.number, c.confirming, mandatory, c.route.replies.known});
  if (!queues.empty() || c.route.replies.known) [[likely]]
    return send_publish(c, message, queues, c.route.replies);
  const bool has_lease = lease_ == lease_state::held;
  const auto number = keeps_unroutable(*message, mandatory, has_lease)
                          ? send_to_keeper(c, message, keep_reason::no_queue)
                          : send_publish(c, message, queues, c.route.replies);
  on_unroutable(c, *message, mandatory, has_lease);
  return number;
}

std::uint64_t broker_session::keep_refused(session_channel& c, const envelope_ptr& message) {
  return send_to_keeper(c, message, keep_reason::refused);
}

// The messages of a link stay at its source instead.
bool broker_session::keeps_unroutable(const envelope& message, bool mandatory,
                                      bool has_lease) const noexcept {
  return !mandatory && has_lease && connection_.link() == nullptr && is_kept_without_queue(message);
}

std::uint64_t broker_session::send_to_keeper(session_channel& c, const envelope_ptr& message,
                                             keep_reason reason) {
  return send_publish(c, make_stray_letter(node_, message, reason), {vhost_->keeper}, {});
}

void broker_session::count_publish(session_channel& c, const envelope& message,
                                   const std::vector<queue_ptr>& queues) {
  active_->path.record(message, queues, c.route.figures, {.channel = c.number});
  c.count(node_total::publish);
  if (queues.empty()) c.count(node_total::drop_unroutable);
}

std::uint64_t broker_session::send_publish(session_channel& c, const envelope_ptr& message,
                                           const std::vector<queue_ptr>& queues, const reply_route& replies) {
  auto& a = *active_;
  const auto number = a.traffic.publish(c, message, queues);
  if (c.confirming && c.timed.number == 0) c.timed = {number, actor_status::now()};
  c.count(node_total::publish);
  if (number == 1) [[unlikely]]
    node_.figures.publishers.fetch_add(1, std::memory_order_relaxed);
  if (replies.known) [[unlikely]] {
    for (const auto& consumer : replies.consumers) {
      if (!consumer->deliver_reply(message)) node_.counters.unroutable->inc();
    }
  }
  connection_.worker().turn.spend(queues.size());
  if (queues.empty()) [[unlikely]]
    a.has_unreported = true;
  return number;
}

void broker_session::on_unroutable(session_channel& c, const envelope& message, bool mandatory,
                                   bool has_lease) {
  c.count(mandatory ? node_total::return_unroutable : node_total::drop_unroutable);
  if (!has_lease) c.published.reject_last();  // Its queue may exist on the other nodes.
  if (mandatory) connection_.state_machine().on_returned(c, message);  // before the confirm [amqp 24]
}

void broker_session::on(const settled& message) {
  if (!is_open_ || !active_) return;
  if (!message.rejected_by.empty()) [[unlikely]]
    note_rejections(message);
  active_->traffic.settle(message, [this](channel_traffic& c, std::uint64_t count) {
    connection_.worker().turn.spend(1 + count / 4);
    report_settled(static_cast<session_channel&>(c));
  });
  if (has_commits_) [[unlikely]]
    continue_commits();
}

void broker_session::note_rejections(const settled& message) {
  for (const auto& one : message.settlements) {
    auto* const c = static_cast<session_channel*>(active_->traffic.channel_of(one.by));
    if (!one.rejected || c == nullptr || !c->explains_rejections) continue;
    const auto last = std::min(one.last, c->published.last());
    for (auto number = std::max(one.first, c->reported + 1); number <= last; ++number)
      c->rejections.emplace(number, publish_rejection{message.rejected_by, one.is_full});
  }
}

void broker_session::report_settled(session_channel& c) {
  const auto last = c.published.answered();
  if (last == c.reported || connection_.is_closing()) return;
  const auto before = std::max(std::exchange(c.reported, last), c.confirm_base);
  const auto rejected = c.published.take_rejected();
  if (!rejected.empty()) excuse_deliveries();
  if (c.committing != nullptr) [[unlikely]]
    c.committing->settle(last, rejected);
  if (c.confirming && last > before) {
    const auto count = static_cast<std::int64_t>(last - before) -
                       (rejected.end() - std::upper_bound(rejected.begin(), rejected.end(), before));
    node_.counters.confirmed->inc(count);
    c.count(node_total::confirm, static_cast<std::uint64_t>(count));
  }
  if (c.timed.number != 0 && c.timed.number <= last) {
    node_.figures.until_confirmed.note(actor_status::now() - c.timed.since);
    c.timed = {};
  }
  connection_.state_machine().on_settled(c, last, rejected);
  if (!rejected.empty()) c.rejections.erase(c.rejections.begin(), c.rejections.upper_bound(last));
}

}  // namespace posthorn::gateway
