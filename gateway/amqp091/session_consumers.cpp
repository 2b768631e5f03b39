// The consumers of a session, deliveries to them, and the client's answers.
#include "gateway/amqp091/session.hpp"

#include "base/fault_injection.hpp"
#include "gateway/amqp091/connection.hpp"
#include "gateway/amqp091/names.hpp"
#include "mailbox/message/delivered_properties.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/routing/consumer_arguments.hpp"
#include "mailbox/routing/stream_arguments.hpp"

#include <algorithm>

namespace posthorn::amqp091 {

namespace {

// Gives the properties as the client sees them [amqp 31] [amqp 48]. If they differ from those that came, they stand in
// `changed`.
std::span<const std::byte> shown(const channel_holder& holder, const delivery& d,
                                 std::optional<std::string>& changed) {
  const auto properties = d.message->properties();
  const bool counts = d.returns != 0 && holder.counts;
  if (!has_headers(properties) && !counts && !holder.tells_offsets) [[likely]]
    return properties;
  changed = holder.tells_offsets
                ? with_stream_offset(properties, offset_of(d.at))
                : delivered_properties(properties, counts ? d.returns : std::uint16_t{0}, d.attempts);
  return changed ? std::as_bytes(std::span{*changed}) : properties;
}

consumer_spec spec_of(const channel_holder& holder, const field_table& arguments) {
  consumer_spec spec;
  spec.id = holder.id;
  spec.prefetch = holder.no_ack ? 0 : holder.prefetch;
  spec.acknowledges = !holder.no_ack;
  spec.credit = holder.window;
  const auto wishes = wishes_of(arguments);
  spec.priority = wishes.priority;
  spec.weight = wishes.weight;
  spec.timeout = wishes.timeout;
  return spec;
}

// The part of a content header's payload that stands before the properties.
constexpr std::size_t content_header_size = 12;

}  // namespace

// --- consumers ----------------------------------------------------------------------------------------------------

bool session::on(channel& c, const method::basic_qos& m) {
  if (m.prefetch_size != 0) {  // [amqp 44]
    return connection_.refuse(reply_code::not_implemented,
                              "prefetch_size!=0 (" + std::to_string(m.prefetch_size) + ")",
                              id_of<method::basic_qos>);
  }
  c.prefetch_last = m.prefetch_count;
  if (m.global && server_.settings.channel_prefetch) return limit_channel(c, m.prefetch_count);
  c.prefetch = m.prefetch_count;
  send(c.number, method::basic_qos_ok{});
  return true;
}

// With the first limit, the queues learn that these consumers have one together, and what they hold counts. Until they
// have answered, the client's input waits, so that no answer of its own comes between.
bool session::limit_channel(channel& c, std::uint16_t most) {
  if (c.limit == nullptr && most != 0) {
    c.limit = std::make_shared<channel_limit>(most);
    std::unordered_map<mailbox_id, std::pair<queue_ptr, std::vector<consumer_id>>> by_queue;
    for (auto& h : c.holders) {
      if (!h.in_use || !channel::may_share_limit(h)) continue;
      h.shares_limit = true;
      auto& entry = by_queue[port_key(*h.queue)];
      entry.first = h.queue;
      entry.second.push_back(h.id);
    }
    for (auto& [id, entry] : by_queue) {
      const auto& r = ask(c, id_of<method::basic_qos>, true);
      port_of(*entry.first).post(share_limit{self_, r.token, c.limit, std::move(entry.second)});
    }
    if (!by_queue.empty()) {
      requests_.last().no_wait = false;
      return true;
    }
  } else if (c.limit != nullptr) {
    c.limit->change(most);
    // Other nodes have a copy of the limit.
    send_gathered();
    for (const auto& h : c.holders) {
      if (h.in_use && h.shares_limit && port_of(*h.queue).is_proxy())
        port_of(*h.queue).post(share_limit{{}, 0, c.limit, {}});
    }
  }
  send(c.number, method::basic_qos_ok{});
  return true;
}

bool session::on(channel& c, const method::basic_consume& m) {
  constexpr auto about = id_of<method::basic_consume>;
  if (m.queue == reply_queue) {
    return consume_replies(c, m,
                           m.consumer_tag.empty() ? generated("amq.ctag-") : std::string{m.consumer_tag});
  }
  const auto name = name_for(c, m.queue, about);
  if (!name) return is_running();
  if (const auto no = permissions_->read_queue(*name)) return refuse_access(c, about, *no);
  const auto queue = queue_for(c, *name, about);
  if (!queue) return is_running();
  const auto arguments = decode_table(m.arguments);
  if (!arguments) return connection_.refuse(reply_code::syntax_error, arguments.error().text, about);
  const auto& port = port_of(**queue);
  const auto* type = port.stream ? "stream" : port.is_quorum ? "quorum" : "classic";
  if (const auto wrong = check_consumer_of_type(*arguments, type, port.described)) {
    return refuse_channel(c.number, reply_code::precondition_failed, *wrong, about);
  }
  if (const auto wrong = check_consumer_arguments(*arguments, port.described)) {
    return refuse_channel(c.number, reply_code::precondition_failed, *wrong, about);
  }
  const auto prefetch = port.stream || port.is_quorum ? c.prefetch_last : c.prefetch;
  if (port.stream) {
    if (const auto no = check_stream_reader(*arguments, prefetch, !m.no_ack, port.described))
      return refuse(c, about, *no);
  }
  auto tag = m.consumer_tag.empty() ? generated("amq.ctag-") : std::string{m.consumer_tag};
  if (c.consumers.contains(tag)) {
    return connection_.refuse(reply_code::not_allowed, "attempt to reuse consumer tag '" + tag + "'",
                              about);  // [amqp 37]
  }
  if (const auto limit = server_.settings.consumer_max; limit != 0 && c.consumers.size() >= limit) {
    return connection_.refuse(reply_code::not_allowed,
                              "reached maximum (" + std::to_string(limit) + ") of consumers per channel",
                              about);
  }
  channel_holder holder;
  holder.id = node_context::next_id<consumer_id>(server_.node.context().last_consumer);
  holder.tag = tag;
  holder.queue = *queue;
  holder.no_ack = m.no_ack;
  holder.exclusive = m.exclusive;
  holder.prefetch = prefetch;
  holder.arguments.assign(reinterpret_cast<const char*>(m.arguments.data()), m.arguments.size());
  holder.counts = port.is_quorum;
  holder.tells_offsets = port.stream != nullptr;
  holder.consuming = true;
  holder.shares_limit = c.limit != nullptr && channel::may_share_limit(holder);
  holder.window = traffic_.next_window();
  const auto spec = spec_of(holder, *arguments);
  const bool shares_limit = holder.shares_limit;
  const auto index = traffic_.add(c, std::move(holder));
  c.consumers.emplace(tag, index);
  auto& r = ask(c, about, m.no_wait);
  r.name = std::move(tag);
  r.holder = index;
  posthorn::consume wanted{self_, id_, r.token, spec, m.exclusive};
  if (shares_limit) wanted.limit = c.limit;
  if (port.stream) {
    const auto& clock = server_.node.context().clock;
    auto start = stream_start_of(*arguments, clock.date());
    if (start.where == stream_start::from::time) {
      const auto time = clock.time_of(static_cast<std::int64_t>(start.value));
      start.value = static_cast<std::uint64_t>(std::max<std::int64_t>(0, time));
    }
    wanted.reading =
        std::make_shared<const stream_reading>(stream_reading{start, stream_filter_of(*arguments)});
  }
  port_of(**queue).post(std::move(wanted));
  tell("consumer.created", c, c.holders[index]);
  return true;
}

bool session::on(channel& c, const method::basic_cancel& m) {
  const auto found = c.consumers.find(std::string{m.consumer_tag});
  if (found == c.consumers.end()) {  // a success [amqp 39]
    if (!m.no_wait) send(c.number, method::basic_cancel_ok{m.consumer_tag});
    return true;
  }
  if (c.holders[found->second].takes_replies()) {
    stop_replies(c);
    if (!m.no_wait) send(c.number, method::basic_cancel_ok{m.consumer_tag});
    return true;
  }
  auto& r = ask(c, id_of<method::basic_cancel>, m.no_wait);
  r.name = found->first;
  r.holder = found->second;
  auto& holder = c.holders[found->second];
  holder.cancels = true;
  tell_departure(c, holder, "it cancelled");
  port_of(*holder.queue).post(posthorn::cancel_consumer{self_, r.token, holder.id});
  return true;
}

bool session::on(channel& c, const method::basic_get& m) {
  constexpr auto about = id_of<method::basic_get>;
  const auto name = name_for(c, m.queue, about);
  if (!name) return is_running();
  if (const auto no = permissions_->read_queue(*name)) return refuse_access(c, about, *no);
  const auto queue = queue_for(c, *name, about);
  if (!queue) return is_running();
  // All that the channel fetches from one queue has one holder.
  std::uint32_t index = 0;
  for (; index < c.holders.size(); ++index) {
    const auto& h = c.holders[index];
    if (h.in_use && !h.is_lost && h.tag.empty() && port_key(*h.queue) == port_key(**queue)) break;
  }
  if (index == c.holders.size()) {
    channel_holder made;
    made.id = node_context::next_id<consumer_id>(server_.node.context().last_consumer);
    made.queue = *queue;
    made.counts = port_of(**queue).is_quorum;
    index = traffic_.add(c, std::move(made));
  }
  auto& r = ask(c, about, false);
  r.holder = index;
  r.no_wait = m.no_ack;  // no answer to the delivery is awaited
  port_of(**queue).post(fetch_message{self_, id_, r.token, c.holders[index].id, !m.no_ack});
  return true;
}

// --- answers of the client ----------------------------------------------------------------------------------------

bool session::answer_deliveries(channel& c, std::uint64_t tag, bool multiple, outcome how, method_id about) {
  if (c.tx != nullptr) [[unlikely]]
    return hold_answer(c, tag, multiple, how, about);
  return answer_now(c, tag, multiple, how, about);
}

// The queues hear of the answer soon, whether the channel has a transaction or not.
bool session::answer_now(channel& c, std::uint64_t tag, bool multiple, outcome how, method_id about) {
  const auto count = traffic_.answer(c, tag, multiple, how);
  if (!count) {
    return refuse_channel(c.number, reply_code::precondition_failed,
                          "unknown delivery tag " + std::to_string(tag), about);  // [amqp 41]
  }
  worker_.turn.spend(*count / 4);
  if (!comes_back(how)) {
    server_.node.context().counters.acknowledged->inc(static_cast<std::int64_t>(*count));
    c.count(node_total::ack, *count);
  }
  return true;
}

bool session::on(channel& c, const method::basic_ack& m) {
  return answer_deliveries(c, m.delivery_tag, m.multiple, outcome::acknowledged, id_of<method::basic_ack>);
}

bool session::on(channel& c, const method::basic_nack& m) {
  return answer_deliveries(c, m.delivery_tag, m.multiple, m.requeue ? outcome::released : outcome::discarded,
                           id_of<method::basic_nack>);
}

bool session::on(channel& c, const method::basic_reject& m) {
  return answer_deliveries(c, m.delivery_tag, false, m.requeue ? outcome::returned : outcome::rejected,
                           id_of<method::basic_reject>);
}

bool session::recover(channel& c, bool requeue, method_id about) {
  if (!requeue) return connection_.refuse(reply_code::not_implemented, "requeue=false", about);  // [amqp 45]
  // A transaction has no part in this: it takes effect at once, and leaves alone what was answered in the transaction.
  return answer_now(c, 0, true, outcome::released, about);
}

bool session::on(channel& c, const method::basic_recover& m) {
  if (!recover(c, m.requeue, id_of<method::basic_recover>)) return false;
  send(c.number, method::basic_recover_ok{});
  return true;
}

bool session::on(channel& c, const method::basic_recover_async& m) {
  return recover(c, m.requeue, id_of<method::basic_recover_async>);
}

// --- deliveries ---------------------------------------------------------------------------------------------------

void session::on_fetched(channel& c, const request& r, const fetched& answer) {
  if (!answer.message) {
    traffic_.remove_if_idle(c, r.holder);
    c.count(node_total::get_empty);
    return send(c.number, method::basic_get_empty{});
  }
  const auto& d = *answer.message;
  auto& holder = c.holders[r.holder];
  holder.no_ack = r.no_wait;
  c.count(holder.no_ack ? node_total::get_no_ack : node_total::get);
  if (d.redelivered) c.count(node_total::redeliver);
  if (is_traced()) trace_delivery(c, d, holder.queue->name);
  if (flows_.is_on()) {
    flow().on_delivered(holder.queue);
    flow().commit();
  }
  tracer_.on_delivered(d, holder.queue->name, peer_, !holder.no_ack);
  const auto tag = queue_traffic::enter_delivery(c, r.holder, d);
  std::optional<std::string> changed;
  const auto properties = shown(holder, d, changed);
  look_at_headers(holder, d, properties.size());
  const auto remaining = static_cast<std::uint32_t>(std::min<std::uint64_t>(answer.remaining, UINT32_MAX));
  const auto& m = *d.message;
  encode_with_content(c.number,
                      method::basic_get_ok{tag, d.redelivered, m.exchange(), m.routing_key(), remaining},
                      properties, m.body(), terms_.frame_max, out_);
  traffic_.remove_if_idle(c, r.holder);
}

// A content header is one frame [amqp 32]. It is sent even if it is larger than the client wants: some clients take it, and the
// users of others would never learn why the queue stands still.
void session::look_at_headers(const channel_holder& holder, const delivery& d, std::size_t size) {
  if (frame_overhead + content_header_size + size <= terms_.frame_max) [[likely]]
    return;
  server_.node.context().counters.headers_oversized->inc();
  if (!server_.oversized.first_time(holder.queue->id, d.at)) return;
  connection_.log(node_context::severity::warning,
                  "a message of queue '" + holder.queue->name + "' in vhost '" + vhost_->name() +
                      "' has properties of " + std::to_string(size) +
                      " bytes, which do not fit the frames of " + peer_ + " (frame_max " +
                      std::to_string(terms_.frame_max) +
                      "): most clients close their connection every time they receive it. Raise the client's "
                      "frame_max, or remove the message with a client that accepts larger frames");
}

void session::on(deliver& message) {
  follow_permissions();
  if (message.permit && (!withheld_.empty() || message.permit->at(server_.node.context().now()) !=
                                                   delivery_lease::state::valid)) [[unlikely]]
    return withhold(message);
  send_deliveries(message.deliveries);
}

void session::withhold(deliver& message) {
  withheld_.add(std::move(message));
  // A message that wants no answer has left its queue already, and the readers of a stream take nothing from each other.
  send_deliveries(withheld_.take_if([this](const delivery& d) {
    const auto* to = traffic_.find(d.to);
    return to == nullptr || to->channel->holders[to->index].no_ack ||
           to->channel->holders[to->index].tells_offsets;
  }));
  const auto decided = withheld_.take_decided(server_.node.context().now(), self_);
  for (const auto& d : decided.revoked) traffic_.return_unsent(d);
  send_deliveries(decided.valid);
}

void session::return_withheld(consumer_id of) {
  for (const auto& d : withheld_.take_if([of](const delivery& one) { return one.to == of; }))
    traffic_.return_unsent(d);
}

void session::send_deliveries(const std::vector<delivery>& all) {
  worker_.turn.spend(all.size());
  const queue_traffic::holder_position* to = nullptr;
  consumer_id last{};
  const bool traced = is_traced();
  auto* const metered = flows_.is_on() ? &flow() : nullptr;
  std::optional<std::string> changed;
  for (const auto& d : all) {
    if (d.to != last) {
      to = traffic_.find(d.to);
      last = d.to;
    }
    if (to == nullptr)
      continue;  // its channel was closed: the queue puts the message back when it hears of that
    auto& c = static_cast<channel&>(*to->channel);
    auto& holder = c.holders[to->index];
    // A message that needs no acknowledgement has left its queue, so it would be lost if it were not delivered.
    if (holder.is_revoked && !holder.no_ack) [[unlikely]] {
      if (!holder.tells_offsets) traffic_.return_unsent(d);
      continue;
    }
    const auto tag = queue_traffic::enter_delivery(c, to->index, d);
    c.count(holder.no_ack ? node_total::deliver_no_ack : node_total::deliver);
    if (d.redelivered) [[unlikely]]
      c.count(node_total::redeliver);
    if (traced) [[unlikely]]
      trace_delivery(c, d, holder.queue->name);
    if (metered != nullptr) [[unlikely]]
      metered->on_delivered(holder.queue);
    tracer_.on_delivered(d, holder.queue->name, peer_, !holder.no_ack);
    const auto& m = *d.message;
    const auto properties = shown(holder, d, changed);
    look_at_headers(holder, d, properties.size());
    encode_deliver(c.number, {holder.tag, tag, d.redelivered, m.exchange(), m.routing_key()}, properties,
                   m.body(), terms_.frame_max, out_);
    traffic_.owe_credit(holder, m.footprint());
  }
  if (metered != nullptr) [[unlikely]]
    metered->commit();
  fault_site("amqp.delivered", peer_);
}

void session::grant_credit() {
  if (!traffic_.owes_credit()) return;
  traffic_.grant_credit([](channel_traffic& c, std::int64_t bytes) {
    static_cast<channel&>(c).replies->grant(static_cast<std::size_t>(bytes));
  });
  send_gathered();
}

void session::on(const consumer_cancelled& message) {
  const auto* found = traffic_.find(message.consumer);
  if (found == nullptr) return;
  auto& c = static_cast<channel&>(*found->channel);
  if (message.may_return && enter_again(c, c.holders[found->index])) return;
  if (message.is_lost) c.holders[found->index].is_lost = true;
  const bool is_known_to_cancel = terms_.wants_cancel_notify || c.holders[found->index].cancels;
  if (!message.took_too_long || is_known_to_cancel) return end_consumer(c, found->index);
  // The deliveries that it did not answer in time went back, and it gets no more [amqp 54]. RabbitMQ shows this time,
  // whatever was set.
  (void)refuse_channel(c.number, reply_code::precondition_failed,
                       "delivery acknowledgement on channel " + std::to_string(c.number) +
                           " timed out. Timeout value used: -1 ms. This timeout value can be configured, see "
                           "consumers doc guide to learn more",
                       {});
}

// The messages that it held went back. Its answers to them count at the new port as long as nobody else has got them.
bool session::enter_again(channel& c, channel_holder& holder) {
  if (c.tx != nullptr && c.tx->at() == transaction::step::writing) c.tx->refuse();
  const auto where = vhost_->snapshot();
  const auto* queue = where->find_queue(holder.queue->name);
  if (queue == nullptr || (*queue)->id != holder.queue->id || !(*queue)->port) return false;
  send_gathered();
  holder.queue = *queue;
  const auto arguments = decode_table(std::as_bytes(std::span{holder.arguments}));
  if (!holder.consuming || holder.cancels || holder.is_revoked || !arguments) return false;
  holder.credit_owed = 0;
  posthorn::consume wanted{self_, id_, entered_again | holder.id.value, spec_of(holder, *arguments),
                           holder.exclusive};
  if (holder.shares_limit) wanted.limit = c.limit;
  port_of(**queue).post(std::move(wanted));
  return true;
}

// Cancels the consumers of queues that the user may no longer read [amqp 71]. The client did not ask for that, so it is not a
// request and does not wait for its turn among them.
void session::revoke_consumers() {
  for (auto& [number, c] : channels_) {
    for (auto& h : c->holders) {
      if (!h.in_use || !h.consuming || h.cancels || h.is_revoked || h.takes_replies()) continue;
      const auto denied = permissions_->read_queue(h.queue->name);
      if (!denied) continue;
      h.is_revoked = true;
      connection_.log(node_context::severity::info, "connection " + peer_ + ", channel " +
                                                        std::to_string(number) +
                                                        ": a consumer is cancelled: " + denied->text);
      port_of(*h.queue).post(posthorn::cancel_consumer{self_, permission_revoked | h.id.value, h.id});
    }
  }
}

// The queue sends this consumer nothing more. A client that does not understand basic.cancel loses its channel instead.
void session::on_revoked(consumer_id which) {
  const auto* found = traffic_.find(which);
  if (found == nullptr) return;
  auto& c = static_cast<channel&>(*found->channel);
  const auto& holder = c.holders[found->index];
  if (!holder.consuming || holder.cancels) return;
  if (terms_.wants_cancel_notify) return end_consumer(c, found->index);
  (void)refuse_channel(c.number, reply_code::access_refused,
                       "the permission of user '" + terms_.user + "' to read " +
                           port_of(*holder.queue).described + " was withdrawn",
                       {});
}

// The queue is gone, or sends this consumer nothing more, and the client hears so once. From then on, the consumer's tag is
// free; the deliveries that it holds can still be answered [amqp 40].
void session::end_consumer(channel& c, std::uint32_t index) {
  auto& holder = c.holders[index];
  if (!holder.consuming) return;
  return_withheld(holder.id);
  holder.consuming = false;
  if (!holder.cancels) tell_departure(c, holder, "it acknowledged too late, or lost its permission");
  c.consumers.erase(holder.tag);
  if (terms_.wants_cancel_notify && !holder.cancels) send(c.number, method::basic_cancel{holder.tag, true});
  traffic_.remove_if_idle(c, index);
}

}  // namespace posthorn::amqp091
