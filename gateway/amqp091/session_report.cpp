// A client as others see it: the management API lists connections, channels and consumers.
#include "base/readable_text.hpp"
#include "broker/broker_events.hpp"
#include "broker/queues/working_port.hpp"
#include "gateway/amqp091/connection.hpp"
#include "gateway/amqp091/session.hpp"
#include "mailbox/routing/consumer_arguments.hpp"

#include <algorithm>
#include <charconv>
#include <chrono>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>

namespace posthorn::amqp091 {
namespace {

// The consumer's own timeout counts first, then that of its queue's rules, then the node's.
std::int64_t timeout_of(const channel_holder& h) {
  const auto& port = port_of(*h.queue);
  if (!port.is_quorum || h.no_ack) return 0;
  const auto arguments = decode_table(std::as_bytes(std::span{h.arguments}));
  if (const auto wished = arguments ? wishes_of(*arguments).timeout : std::nullopt) return wished->count();
  return port.rules()->consumer_timeout.value_or(port.origin->node.limits.consumer_timeout).count();
}

consumer_report report_of(const channel_holder& h) {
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

// The rates are those of `passed` milliseconds; 0: those of the last look still hold.
channel_report report_of(channel& c, std::int64_t passed) {
  channel_report out;
  out.number = c.number;
  out.prefetch = c.prefetch;
  out.prefetch_of_all = c.limit == nullptr ? std::uint16_t{0} : c.limit->most();
  out.confirms = c.confirming;
  out.is_transactional = c.tx != nullptr;
  out.is_closing = c.closing;
  if (c.tx != nullptr) {
    out.uncommitted = c.tx->publish_count();
    out.uncommitted_answers = c.tx->answer_count();
  }
  if (c.confirming) out.unconfirmed = c.published.last() - c.confirm_base - c.confirmed;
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
    if (h.consuming && !h.takes_replies()) out.consumers.push_back(report_of(h));
  }
  return out;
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

void session::tell(std::string_view event) const {
  announce(server_.node.context(), event, [&] {
    field_table about;
    about.add("name", field_value::of_string(peer_));
    about.add("user", field_value::of_string(terms_.user));
    about.add("vhost", field_value::of_string(vhost_->name()));
    about.add("protocol", field_value::of_string("AMQP 0-9-1"));
    about.add("auth_mechanism", field_value::of_string(terms_.mechanism));
    return about;
  });
}

void session::tell(std::string_view event, const channel& c) const {
  announce(server_.node.context(), event, [&] {
    field_table about;
    about.add("name", field_value::of_string(peer_ + " (" + std::to_string(c.number) + ')'));
    about.add("connection", field_value::of_string(peer_));
    about.add("number", field_value::of_int(c.number));
    about.add("user", field_value::of_string(terms_.user));
    about.add("vhost", field_value::of_string(vhost_->name()));
    return about;
  });
}

void session::tell(std::string_view event, const channel& c, const channel_holder& consumer) const {
  announce(server_.node.context(), event, [&] {
    field_table about;
    about.add("consumer_tag", field_value::of_string(consumer.tag));
    about.add("queue", field_value::of_string(consumer.queue->name));
    about.add("vhost", field_value::of_string(vhost_->name()));
    about.add("channel", field_value::of_string(peer_ + " (" + std::to_string(c.number) + ')'));
    about.add("ack_required", field_value::of_bool(!consumer.no_ack));
    about.add("exclusive", field_value::of_bool(consumer.exclusive));
    about.add("prefetch_count", field_value::of_int(consumer.prefetch));
    return about;
  });
}

void session::tell_departure(const channel& c, const channel_holder& consumer, std::string_view why) const {
  constexpr std::size_t text_max = 200;
  tell("consumer.deleted", c, consumer);
  if (consumer.queue->auto_delete) return;
  const auto properties = decode_table(std::as_bytes(std::span{terms_.properties}));
  const auto* const given = properties ? properties->find("connection_name") : nullptr;
  const auto name = given == nullptr ? std::nullopt : as_string(*given);
  auto who = in_quotes(name.value_or(consumer.tag).substr(0, text_max)) + " of user " +
             in_quotes(terms_.user) + " from " + peer_;
  port_of(*consumer.queue).last_consumer = std::make_shared<const departed_consumer>(
      departed_consumer{std::move(who), std::string{why.substr(0, text_max)}, server_.node.context().now()});
}

client_flow& session::flow() {
  if (!flow_)
    flow_ =
        std::make_unique<client_flow>(flows_, vhost_->name(), flow_name_of(terms_.properties, terms_.user));
  return *flow_;
}

void session::describe(client_report& to, std::int64_t passed) const {
  to.user = terms_.user;
  to.vhost = vhost_->name();
  to.mechanism = terms_.mechanism;
  to.properties = terms_.properties;
  to.frame_max = terms_.frame_max;
  to.channel_max = terms_.channel_max;
  to.heartbeat =
      static_cast<std::uint16_t>(std::chrono::duration_cast<std::chrono::seconds>(terms_.heartbeat).count());
  const bool is_beyond_quota = quota_.wait && quota_.wait->blocks();
  to.state = alarm_.blocks || is_beyond_quota                ? "blocked"
             : alarm_.is_on                                  ? "blocking"
             : in_line_ || quota_.wait || traffic_.is_full() ? "flow"
                                                             : "running";
  to.alarm = is_beyond_quota && !alarm_.is_on ? std::string{quota_.wait->text()} : alarm_.reason;
  for (const auto& [number, c] : channels_) to.channels.push_back(report_of(*c, passed));
  std::sort(to.channels.begin(), to.channels.end(),
            [](const channel_report& a, const channel_report& b) { return a.number < b.number; });
}

std::optional<client_report> connection::describe() {
  const auto* open = in<session>();
  if (open == nullptr) return std::nullopt;
  client_report out;
  out.id = id_.value;
  std::tie(out.peer_host, out.peer_port) = split(peer_);
  const auto local = socket_.local_endpoint();
  out.host = text_of(local.address());
  out.port = local.port();
  out.tls = socket_.tls_description();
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
  open->describe(out, passed);
  if (passed != 0) {
    const auto rate = [&](std::uint64_t more) {
      return static_cast<double>(more) * 1000 / static_cast<double>(passed);
    };
    looked_.received = rate(counted.bytes_received - looked_.counted.bytes_received);
    looked_.sent = rate(counted.bytes_sent - looked_.counted.bytes_sent);
    looked_.counted = counted;
    looked_.at = now;
  }
  out.receive_rate = looked_.received;
  out.send_rate = looked_.sent;
  return out;
}

}  // namespace posthorn::amqp091
