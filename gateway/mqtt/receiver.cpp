#include "gateway/mqtt/receiver.hpp"

#include "broker/queues/topology/scheduled_delivery.hpp"
#include "broker/queues/writing/subscribed_actor.hpp"
#include "gateway/mqtt/addresses.hpp"
#include "gateway/mqtt/message.hpp"
#include "gateway/mqtt/topic.hpp"

namespace posthorn::mqtt {
namespace {

bool is_full_destination(const queue_ptr& queue) {
  const auto& port = port_of(*queue);
  const auto actor = port.subscriber ? port.subscriber->find_port() : nullptr;
  return actor ? actor->is_full() : port.is_full();
}

}  // namespace

void receiver::resume(const std::set<std::uint16_t>& unreleased) {
  for (const auto id : unreleased) unreleased_.emplace(id, false);
}

bool receiver::admits() {
  // Version 5 knows the limit, and is disconnected beyond it.
  if (unacknowledged_.size() > c_.shared.config.receive_maximum) c_.connection.stall();
  return !c_.connection.is_stalled() && c_.session().admit();
}

bool receiver::resolve_alias(publish_packet& packet) {
  const auto alias = packet.topic_alias;
  if (alias == 0) return true;
  if (alias > c_.shared.config.topic_alias_maximum) {
    c_.fail(reason::topic_alias_invalid,
            "topic alias " + std::to_string(alias) + " exceeds the Topic Alias Maximum");
    return false;
  }
  auto& topic = aliases_[alias];
  if (!packet.message.topic.empty()) topic = packet.message.topic;
  packet.message.topic = topic;
  if (topic.empty())
    c_.fail(reason::protocol_error, "topic alias " + std::to_string(alias) + " was never set");
  return !topic.empty();
}

void receiver::on_publish(publish_packet packet) {
  if (!resolve_alias(packet)) return;
  const auto& message = packet.message;
  bool is_new = true, counts = message.qos == 1;
  if (message.qos == 2) {
    const auto [entry, is_added] = unreleased_.try_emplace(packet.packet_id, false);
    is_new = is_added;
    counts = !std::exchange(entry->second, true);
  }
  if (counts && ++open_count_ > c_.shared.config.receive_maximum && c_.version == protocol_version::v5)
    return c_.fail(reason::receive_maximum_exceeded, "the client has exceeded the Receive Maximum");
  unrouted one{nullptr, packet.packet_id, message.qos};
  if (is_new) {
    one.message = envelope_of(message, {c_.shared.config.exchange, c_.id(), c_.shared.node.clock.date(),
                                        message.qos == 2 || message.retain ? c_.shared.next_stamp() : 0});
    one.code = check(message, *one.message);
    one.retain = message.retain && !is_error(one.code);
  }
  if (one.retain || !unrouted_.empty()) return unrouted_.push_back(std::move(one));
  route(std::move(one));
}

reason receiver::check(const application_message& message, const envelope& made) {
  if (const auto no = c_.session().check_message(made.properties(), made.body().size())) {
    c_.fail(reason::packet_too_large, no->text);
    return reason::packet_too_large;
  }
  if ((message.retain || (message.qos == 2 && c_.is_persistent)) && is_scheduled(made.properties()))
    return reject_delay(message.qos);
  if (!message.retain) return reason::success;  // Routing checks the rest.
  auto no = c_.session().check_exchange(c_.session().channel(), made.exchange());
  if (!no) no = c_.check_topic(message.topic);
  return no ? on_refused(*no) : reason::success;
}

// The scheduler can neither store a retained message nor share a commit with the session's actor [mqtt 24].
reason receiver::reject_delay(std::uint8_t qos) {
  constexpr auto code = reason::implementation_specific_error;
  const std::string text =
      "a retained message, or QoS 2 in a persistent session, cannot have x-scheduled-delay: "
      "publish it with QoS 1 and without the retain flag";
  if (qos == 0) {
    c_.fail(code, text);
  } else if (!std::exchange(has_rejected_delay_, true)) {
    c_.connection.log(node_context::severity::info, "MQTT connection " + c_.connection.peer() + ": " + text);
  }
  return code;
}

reason receiver::on_refused(const refusal& why) {
  if (why.why != refusal::kind::access_refused || c_.shared.config.disconnect_on_unauthorized)
    c_.fail_if(why);
  return reason::not_authorized;
}

void receiver::store_retained() {
  if (unrouted_.empty() || c_.input_deadline || c_.connection.is_closing()) return;
  std::vector<operation> operations;
  std::vector<std::size_t> positions;
  for (std::size_t at = 0; at < unrouted_.size(); ++at) {
    if (!unrouted_[at].retain) continue;
    operations.push_back({.what = operation::verb::retain,
                          .number = c_.epoch,
                          .message = {unrouted_[at].message},
                          .text = c_.will_digest});
    positions.push_back(at);
  }
  c_.hold_input();
  c_.call(actor_name(actor_role::retained, c_.vhost()), std::move(operations),
          [this, positions](state_response& response) {
            auto all = std::exchange(unrouted_, {});
            c_.release_input();
            for (const auto index : response.rejected) all[positions.at(index)].code = reason::quota_exceeded;
            for (auto& one : all) route(std::move(one));
          });
}

// The actor may have stored them, and subscribers must not be left with older values. QoS 2 of a persistent session is
// sent again by its client.
void receiver::end() {
  for (auto& one : std::exchange(unrouted_, {})) {
    unacknowledged ignored;
    if (one.message && !is_error(one.code) && (one.qos != 2 || !c_.is_persistent))
      forward(std::move(one.message), one.qos, ignored);
  }
}

void receiver::route(unrouted one) {
  if (c_.connection.is_closing()) return;
  if (one.qos == 0 && one.code == reason::quota_exceeded)
    return c_.fail(one.code,
                   "a retained message was rejected, because mqtt.max_retained or quota-bytes is reached");
  unacknowledged entry{{one.qos == 2 ? packet_type::pubrec : packet_type::puback, one.packet_id, one.code}};
  if (one.message && !is_error(one.code)) forward(std::move(one.message), one.qos, entry);
  if (one.qos == 0) return;
  unacknowledged_.push_back(entry);
  acknowledge();
}

void receiver::forward(envelope_ptr message, std::uint8_t qos, unacknowledged& entry) {
  auto& session = c_.session();
  auto& channel = session.channel();
  // A key is cut between two characters, so one of nearly the maximum size may be incomplete.
  const bool may_be_cut = message->routing_key().size() + 4 > envelope::name_size_max;
  const auto long_key = may_be_cut ? routing_key_of(view_of(*message).value().topic()) : std::string{};
  if (const auto no =
          may_be_cut ? session.route(channel, message, long_key) : session.route(channel, message)) {
    entry.ack.code = on_refused(*no);
    return;
  }
  const auto is_chosen = [&](const queue_ptr& queue) { return is_destination(*queue, qos, long_key.size()); };
  const auto* queues = &channel.route.queues;
  std::vector<queue_ptr> chosen;
  if (!std::all_of(queues->begin(), queues->end(), is_chosen)) {
    std::copy_if(queues->begin(), queues->end(), std::back_inserter(chosen), is_chosen);
    queues = &chosen;
  }
  if (queues->empty()) entry.ack.code = reason::no_matching_subscribers;
  channel.confirming = channel.confirming || qos != 0;
  if (qos != 2 || !c_.is_persistent) {
    entry.number = session.forward(channel, std::move(message), *queues);
  } else if (std::any_of(queues->begin(), queues->end(), is_full_destination)) {
    entry.ack.code = reason::quota_exceeded;
  } else {
    session.count_publish(channel, *message, *queues);
    c_.link->add(
        {.what = operation::verb::publish, .number = entry.ack.packet_id, .message = {std::move(message)}});
    entry.commit = ++last_commit_;
    c_.link->when_committed([this] {
      ++committed_;
      acknowledge();
    });
  }
}

void receiver::on_settled(std::uint64_t last, std::span<const std::uint64_t> rejected) {
  settled_ = last;
  for (std::size_t at = 0; !rejected.empty() && at < unacknowledged_.size(); ++at) {
    auto& one = unacknowledged_[at];
    if (std::binary_search(rejected.begin(), rejected.end(), one.number))
      one.ack.code = reason::quota_exceeded;
  }
  acknowledge();
}

void receiver::acknowledge() {
  for (; !unacknowledged_.empty() && !c_.connection.is_closing(); unacknowledged_.pop_front()) {
    const auto& [ack, number, commit] = unacknowledged_.front();
    if (number > settled_ || commit > committed_) return;
    // Older versions have no negative acknowledgement. With `disconnect_on_unauthorized` off, they get a positive one.
    if (ack.code == reason::quota_exceeded && c_.version != protocol_version::v5)
      return c_.fail(ack.code,
                     "a message was rejected: a queue is full or unreachable, or mqtt.max_retained or "
                     "quota-bytes is reached");
    append_ack(c_.connection.out(), c_.version, ack);
    if (ack.type == packet_type::puback || (is_error(ack.code) && unreleased_.erase(ack.packet_id) != 0))
      --open_count_;
  }
}

void receiver::on_release(std::uint16_t packet_id) {
  const auto known = unreleased_.extract(packet_id);
  if (known && known.mapped()) --open_count_;
  const ack_packet ack{packet_type::pubcomp, packet_id,
                       known ? reason::success : reason::packet_identifier_not_found};
  const auto complete = [this, ack] { append_ack(c_.connection.out(), c_.version, ack); };
  if (!c_.is_persistent) return complete();
  c_.link->add({operation::verb::release, packet_id});
  c_.link->when_committed(complete);
}

}  // namespace posthorn::mqtt
