// A client as others see it: the management API lists connections, channels and consumers.
#include "base/readable_text.hpp"
#include "broker/queues/topology/broker_events.hpp"
#include "broker/queues/working_port.hpp"
#include "gateway/core/session_activity.hpp"
#include "mailbox/routing/consumer_arguments.hpp"

#include <algorithm>
#include <charconv>
#include <chrono>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>

namespace posthorn::gateway {
namespace {

// The consumer's own timeout counts first, then that of its queue's rules, then the node's.
std::int64_t timeout_of(const channel_holder& h) {
  const auto& port = port_of(*h.queue);
  if (!port.is_quorum || h.no_ack) return 0;
  const auto arguments = decode_table(std::as_bytes(std::span{h.arguments}));
  if (const auto wished = arguments ? wishes_of(*arguments).timeout : std::nullopt) return wished->count();
  return port.rules()->consumer_timeout.value_or(port.origin->node.limits.consumer_timeout).count();
}

consumer_report consumer_report_of(const channel_holder& h) {
  const working_port working{*h.queue};
  const auto& port = *working;
  const auto only = port.active_consumer.load(std::memory_order_relaxed);
  return {.tag = h.tag,
          .queue = h.queue->name,
          .arguments = h.arguments,
          .acknowledges = !h.no_ack,
          .exclusive = h.exclusive,
          .is_active = only == 0 || only == h.id.value,
          .prefetch = h.prefetch,
          .timeout = timeout_of(h),
          .id = h.id.value,
          .held = h.held_count,
          .has_more = (port.stream ? port.stream->lag_max : port.ready) != 0};
}

// "127.0.0.1:53644", "[::1]:53644"
std::pair<std::string, std::uint16_t> split(std::string_view address) {
  const auto colon = std::min(address.rfind(':'), address.size());
  auto host = address.substr(0, colon);
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  std::uint16_t port = 0;
  if (colon < address.size())
    std::from_chars(address.data() + colon + 1, address.data() + address.size(), port);
  return {std::string{host}, port};
}

std::string text_of(const boost::asio::ip::address& address) {
  if (address.is_v6() && address.to_v6().is_v4_mapped())
    return boost::asio::ip::make_address_v4(boost::asio::ip::v4_mapped, address.to_v6()).to_string();
  return address.to_string();
}

}  // namespace

channel_report report_of(session_channel& c, std::int64_t passed) {
  channel_report out;
  out.number = c.number;
  out.prefetch_of_all = c.limit == nullptr ? std::uint16_t{0} : c.limit->most();
  out.confirms = c.confirming;
  if (c.confirming) out.unconfirmed = c.published.last() - std::max(c.confirm_base, c.reported);
  if (passed != 0) {
    for (std::size_t i = 0; i < c.passed.size(); ++i) {
      const auto more = c.passed[i] - std::exchange(c.looked.passed[i], c.passed[i]);
      c.looked.rates[i] = static_cast<double>(more) * 1000 / static_cast<double>(passed);
    }
  }
  out.passed = c.passed;
  out.rates = c.looked.rates;
  for (const auto& h : c.holders) {
    if (!h.in_use) continue;
    out.unacknowledged += h.held_count;
    if (h.consuming && !h.takes_replies()) out.consumers.push_back(consumer_report_of(h));
  }
  return out;
}

client_identity broker_session::identity() const {
  return {connection_.server().node, *vhost_, connection_.peer(), user_, flow_name_};
}

std::string broker_session::protocol_name() const {
  return connection_.is_websocket() ? "Web " + protocol_ : protocol_;
}

void broker_session::announce_connection(std::string_view event) const {
  announce(node_, event, [&] {
    field_table about;
    about.add("name", field_value::of_string(connection_.peer()));
    about.add("user", field_value::of_string(user_));
    about.add("vhost", field_value::of_string(vhost_->name()));
    about.add("protocol", field_value::of_string(protocol_name()));
    about.add("auth_mechanism", field_value::of_string(mechanism_));
    return about;
  });
}

void broker_session::announce_consumer(std::string_view event, const session_channel& c,
                                       const channel_holder& consumer) const {
  announce(node_, event, [&] {
    field_table about;
    about.add("consumer_tag", field_value::of_string(consumer.tag));
    about.add("queue", field_value::of_string(consumer.queue->name));
    about.add("vhost", field_value::of_string(vhost_->name()));
    about.add("channel", field_value::of_string(connection_.peer() + " (" + std::to_string(c.number) + ')'));
    about.add("ack_required", field_value::of_bool(!consumer.no_ack));
    about.add("exclusive", field_value::of_bool(consumer.exclusive));
    about.add("prefetch_count", field_value::of_int(consumer.prefetch));
    return about;
  });
}

void broker_session::announce_departure(const session_channel& c, const channel_holder& consumer,
                                        std::string_view why) const {
  constexpr std::size_t text_max = 200;
  announce_consumer("consumer.deleted", c, consumer);
  if (consumer.queue->auto_delete) return;
  const auto properties = decode_table(std::as_bytes(std::span{properties_}));
  const auto* const given = properties ? properties->find("connection_name") : nullptr;
  const auto name = given == nullptr ? std::nullopt : as_string(*given);
  auto who = in_quotes(name.value_or(consumer.tag).substr(0, text_max)) + " of user " + in_quotes(user_) +
             " from " + connection_.peer();
  port_of(*consumer.queue).last_consumer = std::make_shared<const departed_consumer>(
      departed_consumer{std::move(who), std::string{why.substr(0, text_max)}, node_.now()});
}

void broker_session::describe(client_report& to, std::int64_t passed) {
  to.user = user_;
  if (external_) to.auth_backend = external_->spec().backend;
  to.uses_registry = uses_registry(external_.get());
  to.vhost = vhost_->name();
  to.mechanism = mechanism_;
  to.properties = properties_;
  to.protocol = protocol_name();
  to.client_id = client_id_;
  to.alarm = active_ ? active_->alarm : connection_.server().node.alarms().reason();
  to.state = to.alarm.empty() ? "running" : "blocking";
  describe_channels(to, passed);
  if (!active_) return;
  const auto& a = *active_;
  const auto quota = a.awaits_grantable ? node_.quotas->blocking_wait(*vhost_->account) : a.quota;
  if (a.alarm_blocks || a.alarm_defers || (a.awaits_grantable && !a.alarm.empty()) ||
      (quota && quota->blocks())) {
    to.state = "blocked";
    if (to.alarm.empty() && quota) to.alarm = quota->text();
  } else if (to.alarm.empty() && (a.in_line || a.quota || a.awaits_grantable || a.traffic.is_full())) {
    to.state = "flow";
  }
}

void broker_session::describe_channels(client_report& to, std::int64_t passed) {
  if (active_) {
    for (auto* c : active_->channels) to.channels.push_back(report_of(*c, passed));
  }
  // Deliveries from no queue count on the first channel, which a mere subscriber has not opened.
  if (queueless_total_ == 0) return;
  if (to.channels.empty()) to.channels.emplace_back().number = 1;
  if (passed != 0) {
    const auto more = queueless_total_ - std::exchange(queueless_reported_, queueless_total_);
    queueless_rate_ = static_cast<double>(more) * 1000 / static_cast<double>(passed);
  }
  constexpr auto index = static_cast<std::size_t>(node_total::deliver_no_ack);
  to.channels.front().passed[index] += queueless_total_;
  to.channels.front().rates[index] += queueless_rate_;
}

std::optional<client_report> connection::describe() {
  if (!session_.is_open()) return std::nullopt;
  client_report out;
  out.id = id_.value;
  std::tie(out.peer_host, out.peer_port) = split(peer_);
  const auto local = socket_.line().local_endpoint();
  out.host = local.port() != 0 ? text_of(local.address()) : out.peer_host;  // A socket pair has no address.
  out.port = local.port();
  out.tls = socket_.line().tls_description();
  out.connected_at = connected_at_;
  out.reads_slowly = socket_.is_writing();
  const auto& counted = socket_.counted();
  out.bytes_received = counted.bytes_received;
  out.bytes_sent = counted.bytes_sent;
  out.reads = counted.reads;
  out.writes = counted.writes;
  const auto now = server_.node.context().now();
  if (looked_.at == 0)
    looked_.at = now - std::max<std::int64_t>(1, server_.node.context().clock.date() - connected_at_);
  const auto passed = now - looked_.at >= 1000 ? now - looked_.at : 0;
  session_.describe(out, passed);
  protocol_->describe(out);
  if (passed != 0) {
    const auto rate = [&](std::uint64_t more) {
      return static_cast<double>(more) * 1000 / static_cast<double>(passed);
    };
    looked_.received = rate(counted.bytes_received - looked_.bytes_received);
    looked_.sent = rate(counted.bytes_sent - looked_.bytes_sent);
    looked_.bytes_received = counted.bytes_received;
    looked_.bytes_sent = counted.bytes_sent;
    looked_.at = now;
  }
  out.receive_rate = looked_.received;
  out.send_rate = looked_.sent;
  return out;
}

}  // namespace posthorn::gateway
