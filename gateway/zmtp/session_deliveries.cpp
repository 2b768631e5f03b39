// Subscriptions, deliveries to the peer, and their acknowledgement.
#include "gateway/zmtp/session.hpp"

#include "mailbox/routing/key_prefix.hpp"

namespace posthorn::zmtp {

namespace {

constexpr std::size_t prefix_size_max = 1024;
// A padded PING is large, so small bursts within this time share one.
constexpr std::chrono::milliseconds ping_interval{20};

}  // namespace

void session::consume(continuation next) {
  is_consuming_ = true;
  gateway::consumer_request wanted{"zmtp"};
  wanted.prefetch = is(role::worker) ? std::uint16_t{1} : config_.prefetch;
  wanted.no_ack = has_temporary_queue();
  const auto started = broker_.consume(broker_.channel(), queue_, std::move(wanted), then(std::move(next)));
  if (const auto* why = std::get_if<refusal>(&started)) on_refusal(*why);
}

void session::on_subscription(std::string_view prefix, bool subscribes) {
  if (prefix.size() > prefix_size_max)
    return fail("a subscription exceeds the limit of " + std::to_string(prefix_size_max) + " bytes");
  const auto pattern = topic_pattern(prefix), arguments = key_prefix_arguments(prefix);
  if (!subscribes) {
    // A named queue may have the binding from an earlier connection.
    prefixes_.erase(std::string{prefix});
    return request(unbind{destination_kind::queue, exchange_, queue_, pattern, arguments});
  }
  if (!prefixes_.emplace(prefix).second) return;
  if (prefixes_.size() > config_.max_subscriptions)
    return fail("the connection has reached zmtp.max_subscriptions (" +
                std::to_string(config_.max_subscriptions) + ')');
  // A SUB socket without a subscription discards all messages, so the backlog waits for the first one.
  request(bind{{}, destination_kind::queue, exchange_, queue_, pattern, arguments}, [this] {
    if (!is_consuming_) consume({});
  });
}

void session::on_delivery(gateway::session_channel&, const gateway::channel_holder& consumer,
                          const delivery& what, std::uint64_t tag) {
  const auto& message = *what.message;
  auto& out = client_.out();
  if (is(role::requester)) {
    if (!begin_reply(correlation_id_of(message.properties()).value_or(""))) return;
    if (sends_to_actor_) return append_actor_reply(out, message);
  } else if (is(role::worker)) {
    auto& asked = assigned_[tag];
    asked.reply_to = reply_to_of(message.properties()).value_or("");
    asked.correlation_id = correlation_id_of(message.properties());
    append_frame(out, counter_bytes(tag));
    append_frame(out, "");
  } else if (!consumer.no_ack) {
    delivered_tag_ = tag;
  }
  if (is(role::subscriber)) return append_published(out, message);
  append_message(out, message);
}

// A burst of deliveries has ended. The PONG proves that the peer's library has read it.
void session::after_callbacks() {
  if (pinged_tag_ == delivered_tag_) return;
  if (has_pinged_recently_ && delivered_tag_ - pinged_tag_ < config_.prefetch / 2U) return;
  pinged_tag_ = delivered_tag_;
  if (peer().speaks != version::v3_1) return on_drained();
  append_padded_ping(client_.out(), pinged_tag_);
  // The connection calls this function again after the timer's event.
  if (!std::exchange(has_pinged_recently_, true))
    client_.call_after(ping_interval, [this] { has_pinged_recently_ = false; });
}

// Older versions have no PING, so their deliveries are acknowledged when they are written.
void session::on_drained() {
  if (peer().speaks == version::v3_1) return;
  client_.flush();
  if (!client_.is_closing() && !client_.is_write_blocked()) acknowledge_up_to(delivered_tag_);
}

void session::acknowledge_up_to(std::uint64_t tag) {
  if (tag <= acknowledged_tag_) return;
  acknowledged_tag_ = tag;
  expects(broker_.answer(broker_.channel(), tag, true, outcome::acknowledged),
          "the channel knows every unacknowledged delivery");
}

void session::on_consumer_ended(gateway::session_channel&, const gateway::channel_holder&,
                                gateway::consumer_end why) {
  using gateway::consumer_end;
  const auto* reason = why == consumer_end::timed_out            ? "a message was not acknowledged in time"
                       : why == consumer_end::permission_revoked ? "the user may no longer read it"
                                                                 : "it was deleted or is unavailable";
  disconnect("the consumer of queue " + quoted_name(queue_) + " has ended: " + reason);
}

}  // namespace posthorn::zmtp
