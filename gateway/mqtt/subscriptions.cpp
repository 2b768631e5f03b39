#include "gateway/mqtt/subscriptions.hpp"

#include "broker/interfaces/internal_actors.hpp"
#include "gateway/mqtt/addresses.hpp"
#include "gateway/mqtt/client.hpp"
#include "gateway/mqtt/topic.hpp"

namespace posthorn::mqtt {
namespace {

constexpr std::string_view session_consumer_tag = "mqtt";
// Without an answer about the retained messages, live ones flow after this time.
constexpr std::chrono::seconds retained_wait_max{5};

void add_to_copy(const subscription& one, const message_view& view, outbound_message& how) {
  how.qos = std::max(how.qos, std::min(view.qos, one.options.qos));
  how.retain = how.retain || (view.retain && one.options.retain_as_published);
}

}  // namespace

std::optional<refusal> subscriptions::check(const subscription& one) const {
  const auto& may = c_.session().permissions();
  const auto& exchange = c_.shared.config.exchange;
  const auto queue = queue_of(one, c_.id());
  if (auto no = may->declare_queue(queue)) return no;
  if (auto no = may->bind_destination(resource_kind::queue, queue)) return no;
  if (auto no = may->read_queue(queue)) return no;
  if (auto no = may->bind_source(exchange)) return no;
  return may->bind_topic(exchange, permission_key_of(parse_filter(one.filter).value().filter));
}

void subscriptions::check_permissions() const {
  for (const auto& one : all_) c_.fail_if(check(one));
}

// A replacement is added before its predecessor is removed, so the flow of messages has no gap.
void subscriptions::enter(const subscription& one) {
  const auto before = find(one.filter);
  auto& live = c_.thread().subscribers;
  if (before == all_.end()) {
    all_.add(one);
    c_.shared.subscription_count->inc();
    if (!one.is_shared()) live.add(c_.vhost(), one.filter, scope_of(one), owner_);
    return;
  }
  if (scope_of(one) != scope_of(*before)) {
    live.add(c_.vhost(), one.filter, scope_of(one), owner_);
    live.remove(c_.vhost(), one.filter, scope_of(*before), owner_);
  }
  all_.replace(before, one);
}

void subscriptions::leave(const subscription& one) {
  if (!one.is_shared()) c_.thread().subscribers.remove(c_.vhost(), one.filter, scope_of(one), owner_);
  c_.shared.subscription_count->dec();
}

void subscriptions::end() {
  for (const auto& one : std::exchange(all_, {})) leave(one);
}

void subscriptions::resume(const list& stored, std::function<void()> then) {
  for (const auto& one : stored) {
    if (c_.fail_if(check(one))) return;
    enter(one);
  }
  install(stored, then);
}

void subscriptions::on_subscribe(const subscribe_packet& packet) {
  const auto& config = c_.shared.config;
  const auto* const exchange = c_.session().snapshot().find_exchange(config.exchange);
  if (exchange == nullptr || exchange->routes_as != exchange_type::topic)
    return c_.fail(reason::server_unavailable,
                   "mqtt.exchange '" + config.exchange + "' is not a topic exchange of this vhost");
  std::vector<reason> codes;
  std::vector<operation> operations;
  list added, unbound, lookups;
  std::optional<refusal> denied;
  const auto start = std::make_shared<starting_point>();
  for (const auto& [filter, options] : packet.requests) {
    subscription one{std::string{filter}, options, packet.subscription_id};
    const auto before = find(filter);
    const bool is_new = before == all_.end();
    if (!parse_filter(filter).value().group.empty())
      one.member = is_new ? c_.shared.next_stamp() : before->member;
    if (c_.is_bridge) {
      one.options.no_local = !one.is_shared();
      one.options.retain_as_published = true;
    }
    const auto no = check(one);
    if (no && config.disconnect_on_unauthorized) denied = no;
    const bool is_over_limit = (is_new && all_.size() >= config.max_subscriptions) ||
                               added.size() >= config.max_subscriptions ||
                               lookups_.size() + lookups.size() > 2 * std::size_t{config.max_subscriptions};
    codes.push_back(no              ? reason::not_authorized
                    : is_over_limit ? reason::quota_exceeded
                                    : granted(options.qos));
    if (is_error(codes.back())) {
      c_.shared.node.discards.note(discard_cause::subscription_refused, c_.vhost(), c_.session().user(),
                                   "MQTT client " + quoted_name(c_.id()) + ", filter " + quoted_name(filter) +
                                       ": " + (no ? no->text : "mqtt.max_subscriptions is reached"));
      continue;
    }
    if (!is_new && has_binding(*before) && !has_binding(one)) unbound.push_back(*before);
    if ((c_.is_persistent || one.is_shared()) && (is_new || *before != one))
      operations.push_back({.what = operation::verb::subscribe, .subscription = one});
    if (!one.is_shared() &&
        (options.retained == retain_handling::send || (is_new && options.retained != retain_handling::never)))
      lookups.push_back(one);
    if (is_new) start->new_filters.insert(one.filter);
    enter(added.emplace_back(std::move(one)));
  }
  c_.hold_input();
  out_.hold();
  const auto acknowledge = [this, codes, denied, start, id = packet.packet_id] {
    start->precedes_suback = start->serial != 0;
    append_suback(c_.connection.out(), c_.version, id, codes);
    if (c_.fail_if(denied)) return;
    out_.release();
    c_.release_input();
  };
  if (denied) lookups.clear();
  const auto answer = [this, lookups, start, acknowledge] { add_lookups(lookups, start, acknowledge); };
  const auto done = c_.after_all([this, operations, added, answer] { commit(operations, added, answer); });
  for (const auto& one : unbound) remove_binding(one, done);
}

void subscriptions::on_unsubscribe(const unsubscribe_packet& packet) {
  std::vector<reason> codes;
  std::vector<operation> operations;
  for (const auto filter : packet.filters) {
    const auto found = find(filter);
    codes.push_back(found == all_.end() ? reason::no_subscription_existed : reason::success);
    if (found == all_.end()) continue;
    if (c_.is_persistent || found->is_shared())
      operations.push_back({.what = operation::verb::unsubscribe, .subscription = *found});
    leave(*found);
    all_.erase(found);
  }
  c_.hold_input();
  const auto done = c_.after_all([this, operations, codes, id = packet.packet_id] {
    commit(operations, {}, [this, codes, id] {
      append_unsuback(c_.connection.out(), c_.version, id, codes);
      c_.release_input();
    });
  });
  for (const auto& step : operations) {
    if (has_binding(step.subscription)) remove_binding(step.subscription, done);
  }
}

void subscriptions::remove_binding(const subscription& one, const completion& done) {
  if (const auto consumer = consumers_.extract(one.is_shared() ? one.filter : ""))
    c_.session().cancel(consumer.mapped(), [done](reply&) {});
  c_.fail_if(c_.session().request(
      removal_of(binding_of(one, c_.id(), c_.shared.config.exchange)),
      [this, done](reply& answer) { c_.fail_if(answer); }, gateway::checked::no));
}

void subscriptions::commit(const std::vector<operation>& operations, const list& added,
                           const std::function<void()>& then) {
  if (operations.empty()) return install(added, then);
  if (!c_.link && !owner_.open_link(/*is_clean_start=*/true)) return;
  for (const auto& step : operations) c_.link->add(step);
  c_.link->when_committed([this, added, then] { install(added, then); });
}

void subscriptions::install(const list& added, const std::function<void()>& then) {
  const auto done = c_.after_all(then);
  if (c_.shared.node.others != nullptr)
    c_.shared.peers.await_announced(c_.after_all([done] {}, peer_wait_max));
  for (const auto& one : added) {
    if (has_binding(one)) add_binding(one, done);
  }
}

void subscriptions::add_binding(const subscription& one, const completion& done) {
  auto& session = c_.session();
  const auto binding = binding_of(one, c_.id(), c_.shared.config.exchange);
  if (session.snapshot().find_binding(binding) != nullptr) return start_consumer(one, done);
  if (session.snapshot().find_queue(binding.destination) == nullptr) {
    c_.fail_if(session.request(
        declaration_of(binding.destination), [this](reply& answer) { c_.fail_if(answer); },
        gateway::checked::no));
  }
  const auto on_bound = [this, one, done](reply& answer) {
    if (const auto* const no = std::get_if<refusal>(&answer.what)) return retry_or_fail(one, *no, done);
    start_consumer(one, done);
  };
  const posthorn::bind request{
      {}, binding.kind, binding.source, binding.destination, binding.routing_key, binding.arguments};
  if (const auto no = session.request(request, on_bound, gateway::checked::no)) retry_or_fail(one, *no, done);
}

void subscriptions::start_consumer(const subscription& one, const completion& done) {
  const auto tag = one.is_shared() ? one.filter : std::string{session_consumer_tag};
  if (consumers_.contains(tag)) return;
  auto& session = c_.session();
  const auto on_started = [this, one, tag, done](reply& answer) {
    const auto* const no = std::get_if<refusal>(&answer.what);
    if (no == nullptr) return;
    consumers_.erase(tag);
    retry_or_fail(one, *no, done);
  };
  const auto started =
      session.consume(session.channel(), queue_of(one, c_.id()),
                      {.tag = tag, .prefetch = c_.window, .check = gateway::checked::no}, on_started);
  if (const auto* const no = std::get_if<refusal>(&started)) return retry_or_fail(one, *no, done);
  consumers_.emplace(tag, std::get<consumer_id>(started));
}

// The last member of a shared subscription may be deleting its queue just now. Input is held meanwhile, and the
// deadline of that limits the retries.
void subscriptions::retry_or_fail(const subscription& one, const refusal& why, const completion& done) {
  if (one.is_shared() && why.why == refusal::kind::not_found) {
    c_.connection.call_after(std::chrono::milliseconds{50}, [this, one, done] { add_binding(one, done); });
  } else {
    c_.fail_if(why);
  }
}

// The SUBACK waits for the first page. Otherwise a message that is published after it could arrive twice: live, and as retained.
void subscriptions::add_lookups(const list& more, const std::shared_ptr<starting_point>& start,
                                const std::function<void()>& acknowledge) {
  if (more.empty() || !c_.shared.kind.exists()) return acknowledge();
  if (!std::exchange(is_holding_, true)) out_.hold();
  for (const auto& one : more) lookups_.push_back({one, start});
  c_.hold_input();  // The deadline starts again.
  if (lookups_.size() != more.size()) {
    // Earlier lookups may need the client's acks, which are not read until the SUBACK is sent. So it waits only for the
    // starting point, which a search without a filter returns.
    return c_.call(actor_name(actor_role::retained, c_.vhost()), {{operation::verb::find}},
                   [start, done = c_.after_all(acknowledge, retained_wait_max)](state_response& page) {
                     start->learn(page);
                   });
  }
  acknowledge_ = acknowledge;
  find_retained("");
}

void subscriptions::send_waiting_suback() {
  if (acknowledge_) std::exchange(acknowledge_, nullptr)();
}

void subscriptions::stop_holding() {
  send_waiting_suback();
  if (std::exchange(is_holding_, false)) out_.release();
}

void subscriptions::find_retained(std::string cursor) {
  if (lookups_.empty()) return stop_holding();
  c_.connection.call_after(retained_wait_max, [this, count = page_count_] {
    if (count == page_count_) stop_holding();
  });
  const operation step{
      .what = operation::verb::find, .subscription = lookups_.front().wanted, .text = std::move(cursor)};
  c_.call(actor_name(actor_role::retained, c_.vhost()), {step},
          [this](state_response& page) { on_retained(page); });
}

void subscriptions::on_retained(state_response& page) {
  ++page_count_;
  lookups_.front().start->learn(page);
  send_waiting_suback();
  const auto& wanted = lookups_.front().wanted;
  auto& start = *lookups_.front().start;
  if (find(wanted.filter) == all_.end()) page = {};
  std::vector<outbound_message> chosen;
  for (auto& one : page.messages) {
    const auto view = view_of(*one.envelope).value();
    if (wanted.options.no_local && view.publisher == c_.id()) continue;
    if (start.serial != 0 && one.serial >= start.serial) continue;
    // An earlier subscription has a right to every value.
    bool is_new = true;
    all_.match(view.topic(), [&](const subscription& other) {
      is_new = is_new && start.new_filters.contains(other.filter);
    });
    if (is_new && start.precedes_suback) out_.skip_values_before(view, one.uid);
    chosen.push_back(
        {one.envelope, c_.shared.next_stamp(), 0, std::min(view.qos, wanted.options.qos), true, {wanted.id}});
  }
  const bool is_last = lookups_.size() == 1 && page.cursor.empty();
  out_.send_retained(std::move(chosen), is_last, [this, cursor = page.cursor] {
    if (cursor.empty()) lookups_.pop_front();
    find_retained(cursor);
  });
}

// Overlapping subscriptions yield one copy [mqtt 14].
bool subscriptions::match(const message_view& view, std::string_view share, bool is_live,
                          outbound_message& how) {
  bool is_wanted = false;
  how.qos = 0;
  how.retain = false;
  how.subscription_ids.clear();
  const auto add = [&](const subscription& one) {
    if (one.options.no_local && view.publisher == c_.id()) return;
    is_wanted = true;
    add_to_copy(one, view, how);
    if (one.id != 0) how.subscription_ids.push_back(one.id);
  };
  if (!share.empty()) {
    const auto found = find(share);
    if (found != all_.end() && matches(parse_filter(share).value().filter, view.topic())) add(*found);
  } else if (is_live && all_.size() == 1 && !all_.begin()->is_shared()) {
    // A live message has matched some filter already. Not comparing again matters in a fan-out.
    add(*all_.begin());
  } else {
    all_.match(view.topic(), add);
  }
  return is_wanted;
}

std::map<std::uint32_t, outbound_message> subscriptions::copies_of(const message_view& view) const {
  std::map<std::uint32_t, outbound_message> copies;
  all_.match(view.topic(), [&](const subscription& one) {
    if (one.options.no_local && view.publisher == c_.id()) return;
    auto& copy = copies[one.id];
    add_to_copy(one, view, copy);
    copy.subscription_ids = {one.id};
  });
  return copies;
}

void subscriptions::on_live(std::span<const message_view* const> messages) {
  outbound_message how;
  for (const auto* const view : messages) {
    if (c_.connection.is_closing()) return;
    const auto offer = [&](const outbound_message& copy) {
      if (copy.qos == 0 || !c_.is_persistent) out_.offer_live(*view, copy);
    };
    if (sends_copies()) {
      for (const auto& [id, copy] : copies_of(*view)) offer(copy);
    } else if (match(*view, {}, /*is_live=*/true, how)) {
      offer(how);
    }
  }
}

void subscriptions::on_delivery(const std::string& consumer_tag, const delivery& what, std::uint64_t tag) {
  const bool is_shared = consumer_tag != session_consumer_tag;
  const auto view = view_of(*what.message);
  pending_message one{.message = {what.message, view ? view->uid : 0}, .tag = tag};
  // A binding may match more than its filter, and a message of QoS 0 has come as a live one.
  if (!view ||
      !match(*view, is_shared ? std::string_view{consumer_tag} : "", /*is_live=*/false, one.message) ||
      (!is_shared && one.message.qos == 0)) {
    const bool has_left = is_shared && find(consumer_tag) == all_.end();
    (void)c_.session().answer(c_.session().channel(), tag, false,
                              has_left ? outcome::released : outcome::acknowledged);
    return;
  }
  if (what.expires_at != 0) one.expires_at = c_.shared.node.clock.date_of(what.expires_at);
  if (!is_shared) {
    one.at = what.at;
    one.is_duplicate = what.redelivered;
    if (sends_copies()) return offer_copies(*view, one);
  } else if (one.message.qos == 2) {
    one.share = actor_name(actor_role::share, c_.vhost(), consumer_tag);
  }
  out_.offer(std::move(one));
}

void subscriptions::offer_copies(const message_view& view, const pending_message& whole) {
  constexpr std::uint64_t scattering = 0x9E37'79B9'7F4A'7C15;
  auto copies = copies_of(view);
  std::erase_if(copies, [](const auto& copy) { return copy.second.qos == 0; });  // These arrive live.
  auto one = whole;
  for (auto at = copies.rbegin(); at != copies.rend() && !c_.connection.is_closing(); ++at) {
    one.message = std::move(at->second);
    one.message.envelope = whole.message.envelope;
    one.is_extra_copy = std::next(at) != copies.rend();
    // A copy of QoS 2 needs the same uid whenever the queue delivers its message.
    one.message.uid = !one.is_extra_copy     ? view.uid
                      : one.message.qos == 2 ? view.uid + at->first * scattering
                                             : c_.shared.next_stamp();
    out_.offer(one);
  }
}

void subscriptions::describe(client_report& report) const {
  for (const auto& one : all_) {
    if (has_binding(one)) continue;
    if (report.channels.empty()) report.channels.emplace_back().number = 1;
    auto& consumer = report.channels.front().consumers.emplace_back();
    consumer.tag = one.filter;
    consumer.queue = mqtt_subscribers_queue;
    consumer.acknowledges = one.options.qos != 0;
  }
}

}  // namespace posthorn::mqtt
