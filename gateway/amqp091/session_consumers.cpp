// The consumers of a session, deliveries to them, and the client's answers.
#include "gateway/amqp091/session.hpp"

#include "gateway/amqp091/connection.hpp"
#include "gateway/core/names.hpp"

#include <algorithm>

namespace posthorn::amqp091 {

namespace {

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
  if (m.global && connection_.settings().channel_prefetch) return limit_channel(c, m.prefetch_count);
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
      auto& entry = by_queue[gateway::port_key(*h.queue)];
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
    core_.send_gathered();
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
  if (m.queue == gateway::reply_queue) {
    return consume_replies(
        c, m, m.consumer_tag.empty() ? gateway::generated("amq.ctag-") : std::string{m.consumer_tag});
  }
  const auto name = name_for(c, m.queue, about);
  if (!name) return is_running();
  if (const auto no = permissions_->read_queue(*name)) return refuse_access(c, about, *no);
  const auto queue = queue_for(c, *name, about);
  if (!queue) return is_running();
  const auto arguments = decode_table(m.arguments);
  if (!arguments) return connection_.refuse(reply_code::syntax_error, arguments.error().text, about);
  const auto& port = port_of(**queue);
  const auto tag = m.consumer_tag.empty() ? gateway::generated("amq.ctag-") : std::string{m.consumer_tag};
  gateway::consumer_request wanted{
      .tag = tag,
      .arguments = {reinterpret_cast<const char*>(m.arguments.data()), m.arguments.size()},
      .prefetch = port.stream || port.is_quorum ? c.prefetch_last : c.prefetch,
      .no_ack = m.no_ack,
      .exclusive = m.exclusive};
  if (const auto no = core_.check_consumer(*queue, wanted)) return refuse(c, about, *no);
  if (c.consumers.contains(tag)) {
    return connection_.refuse(reply_code::not_allowed, "attempt to reuse consumer tag '" + tag + "'",
                              about);  // [amqp 37]
  }
  if (const auto limit = connection_.settings().consumer_max; limit != 0 && c.consumers.size() >= limit) {
    return connection_.refuse(reply_code::not_allowed,
                              "reached maximum (" + std::to_string(limit) + ") of consumers per channel",
                              about);
  }
  auto& r = ask(c, about, m.no_wait);
  r.name = tag;
  const auto id = core_.start_consumer(c, *queue, std::move(wanted), reply_to(r.token));
  c.consumers.emplace(tag, traffic_.find(id)->index);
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
  core_.cancel(c.holders[found->second].id, reply_to(r.token));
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
    if (h.in_use && !h.is_lost && h.tag.empty() && gateway::port_key(*h.queue) == gateway::port_key(**queue))
      break;
  }
  if (index == c.holders.size()) {
    gateway::channel_holder made;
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
  if (c.tx != nullptr) core_.note_work(*c.tx);
  const bool is_known = c.tx == nullptr ? core_.answer(c, tag, multiple, how)
                                        : gateway::broker_session::hold_answer(*c.tx, c, tag, multiple, how);
  if (is_known) [[likely]]
    return true;
  // In a transaction, too, the tag is refused at once [amqp 41].
  return refuse_channel(c.number, reply_code::precondition_failed,
                        "unknown delivery tag " + std::to_string(tag), about);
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
  return core_.answer(c, 0, true, outcome::released);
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
  const auto tag = core_.enter_fetched(c, r.holder, d);
  std::optional<std::string> changed;
  const auto properties = gateway::properties_for(holder, d, changed);
  look_at_headers(holder, d, properties.size());
  const auto remaining = static_cast<std::uint32_t>(std::min<std::uint64_t>(answer.remaining, UINT32_MAX));
  const auto shown = core_.shown_to_user(d);
  const auto& m = *shown.message;
  encode_with_content(c.number,
                      method::basic_get_ok{tag, d.redelivered, m.exchange(), m.routing_key(), remaining},
                      properties, m.body(), terms_.frame_max, out_);
  traffic_.remove_if_idle(c, r.holder);
}

// A content header is one frame [amqp 32]. It is sent even if it is larger than the client wants: some clients take it, and the
// users of others would never learn why the queue stands still.
void session::look_at_headers(const gateway::channel_holder& holder, const delivery& d, std::size_t size) {
  if (frame_overhead + content_header_size + size > terms_.frame_max) [[unlikely]]
    report_oversized(holder, d, size);
}

void session::report_oversized(const gateway::channel_holder& holder, const delivery& d, std::size_t size) {
  server_.node.context().counters.headers_oversized->inc();
  if (!connection_.oversized().first_time(holder.queue->id, d.at)) return;
  connection_.log(node_context::severity::warning,
                  "a message of queue '" + holder.queue->name + "' in vhost '" + core_.vhost()->name() +
                      "' has properties of " + std::to_string(size) +
                      " bytes, which do not fit the frames of " + peer_ + " (frame_max " +
                      std::to_string(terms_.frame_max) +
                      "): most clients close their connection every time they receive it. Raise the client's "
                      "frame_max, or remove the message with a client that accepts larger frames");
}

void session::send_delivery(const session_channel& c, const gateway::channel_holder& holder,
                            const delivery& d, std::uint64_t tag) {
  const auto& m = *d.message;
  std::optional<std::string> changed;
  const auto properties = gateway::properties_for(holder, d, changed);
  look_at_headers(holder, d, properties.size());
  encode_deliver(c.number, {holder.tag, tag, d.redelivered, m.exchange(), m.routing_key()}, properties,
                 m.body(), terms_.frame_max, out_);
}

void session::on_ack_timeout(const session_channel& c, const gateway::channel_holder& holder) {
  if (terms_.wants_cancel_notify || holder.cancels) return;
  // The deliveries that it did not answer in time went back, and it gets no more [amqp 54]. RabbitMQ shows this time,
  // whatever was set.
  (void)refuse_channel(c.number, reply_code::precondition_failed,
                       "delivery acknowledgement on channel " + std::to_string(c.number) +
                           " timed out. Timeout value used: -1 ms. This timeout value can be configured, see "
                           "consumers doc guide to learn more",
                       {});
}

// The consumer's tag is free from now on [amqp 40].
void session::on_consumer_ended(channel& c, const gateway::channel_holder& consumer,
                                gateway::consumer_end why) {
  c.consumers.erase(consumer.tag);
  if (terms_.wants_cancel_notify) return send(c.number, method::basic_cancel{consumer.tag, true});
  if (why != gateway::consumer_end::permission_revoked) return;
  // A client that does not understand basic.cancel loses its channel instead.
  (void)refuse_channel(c.number, reply_code::access_refused,
                       "the permission of user '" + core_.user() + "' to read " +
                           port_of(*consumer.queue).described + " was withdrawn",
                       {});
}

}  // namespace posthorn::amqp091
