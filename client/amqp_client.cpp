#include "client/amqp_client.hpp"

#include "mailbox/message/field_table.hpp"

#include <algorithm>
#include <utility>

namespace posthorn {

namespace amqp = amqp091;

result<amqp_address> parse_amqp_uri(std::string_view uri) { return parse_amqp_uri(uri, nullptr); }

result<amqp_address> parse_amqp_uri(std::string_view uri,
                                    const std::function<result<socket_cover::maker>()>& load_tls) {
  return parse_broker_uri(uri, {"amqp", "5672", "5671"}, load_tls);
}

result<std::unique_ptr<amqp_client>> amqp_client::open(const amqp_address& address) {
  std::unique_ptr<amqp_client> made{new amqp_client};
  if (auto connected = made->connect(address, "amqp"); !connected) return connected.error();
  if (auto done = made->handshake(address); !done) return done.error();
  return made;
}

result<void> amqp_client::handshake(const amqp_address& address) {
  namespace method = amqp::method;
  amqp::buffer bytes{amqp::protocol_header.data(), amqp::protocol_header.size()};
  if (auto sent = send(bytes); !sent) return sent;
  if (auto ok = expect(amqp::id_of<method::connection_start>); !ok) return ok;

  field_table capabilities;
  capabilities.add("publisher_confirms", field_value::of_bool(true));
  capabilities.add("basic.nack", field_value::of_bool(true));
  capabilities.add("connection.blocked", field_value::of_bool(true));
  capabilities.add("consumer_cancel_notify", field_value::of_bool(true));
  capabilities.add("authentication_failure_close", field_value::of_bool(true));
  field_table properties;
  properties.add("product", field_value::of_string("posthorn"));
  if (!address.connection_name.empty())
    properties.add("connection_name", field_value::of_string(address.connection_name));
  properties.add("capabilities", field_value::of_table(std::move(capabilities)));
  const auto client_properties = table_body(properties);
  const std::string plain = std::string{'\0'} + address.user + '\0' + address.password;
  method::connection_start_ok start_ok;
  start_ok.client_properties = as_bytes(client_properties);
  start_ok.mechanism = "PLAIN";
  start_ok.response = plain;
  start_ok.locale = "en_US";
  bytes.clear();
  amqp::encode(0, start_ok, bytes);
  if (auto sent = send(bytes); !sent) return sent;

  if (auto ok = expect(amqp::id_of<method::connection_tune>); !ok) return ok;
  method::connection_tune tune;
  if (!amqp::decode_as(answer_, tune)) return gone("its connection.tune is malformed");
  frame_max_ = tune.frame_max == 0 ? 131072 : std::min<std::uint32_t>(tune.frame_max, 131072);
  channel_max_ = tune.channel_max;
  bytes.clear();
  method::connection_tune_ok tune_ok;
  tune_ok.channel_max = tune.channel_max;
  tune_ok.frame_max = frame_max_;
  tune_ok.heartbeat = static_cast<std::uint16_t>(address.heartbeat.count());
  amqp::encode(0, tune_ok, bytes);
  method::connection_open open;
  open.virtual_host = address.vhost;
  amqp::encode(0, open, bytes);
  if (auto sent = send(bytes); !sent) return sent;
  if (auto ok = expect(amqp::id_of<method::connection_open_ok>); !ok) return ok;
  return call<method::channel_open_ok>(method::channel_open{});
}

result<void> amqp_client::discard_input() {
  while (true) {
    const auto frame = next();
    if (!frame) return frame.error();
    if (!*frame) return {};
  }
}

result<void> amqp_client::open_channels(std::uint16_t last) {
  if (channel_max_ != 0 && last > channel_max_) {
    return refused("the broker allows " + std::to_string(channel_max_) + " channels per connection, not " +
                   std::to_string(last));
  }
  for (std::uint16_t number = channel + 1; number <= last && number != 0; ++number) {
    if (auto ok = call<amqp::method::channel_open_ok>(amqp::method::channel_open{}, number); !ok) return ok;
  }
  return {};
}

result<std::optional<amqp::frame>> amqp_client::next(channel_close how) {
  while (true) {
    amqp::frame frame;
    const auto bytes = as_bytes(unread());
    // A broker that answers our protocol header with its own speaks another version.
    if (unread().starts_with("AMQP")) {
      return refused("the broker does not speak AMQP 0-9-1");
    }
    const auto status = amqp::decode_frame(bytes, std::max(frame_max_, 131072U), frame);
    if (status == amqp::frame_status::incomplete) return std::optional<amqp::frame>{};
    if (status != amqp::frame_status::complete) {
      return corrupted("the broker sent a malformed frame: " + std::string{to_string(status)});
    }
    mark_read(frame.size);
    if (frame.type == amqp::frame_type::heartbeat) continue;
    if (frame.type == amqp::frame_type::method) {
      const auto id = amqp::method_id_of(frame.payload);
      if (id.class_ == 10 || (id.class_ == 20 && how == channel_close::is_an_error)) {
        if (auto ok = on_connection_method(frame.payload); !ok) return ok.error();
      }
    }
    return std::optional{frame};
  }
}

result<void> amqp_client::on_connection_method(std::span<const std::byte> payload) {
  const auto closed = [](const auto& close) {
    constexpr int connection_forced = 320;
    const auto code = static_cast<int>(close.reply_code);
    return error{errc::refused,
                 "closed by the broker: " + std::to_string(code) + ' ' + std::string{close.reply_text},
                 code == connection_forced ? error_detail::node_stopping : error_detail::none};
  };
  if (amqp::method::connection_close close; amqp::decode_as(payload, close)) return closed(close);
  if (amqp::method::channel_close close; amqp::decode_as(payload, close)) return closed(close);
  if (amqp::method::connection_blocked blocked; amqp::decode_as(payload, blocked)) {
    is_blocked_ = true;
    blocked_reason_ = blocked.reason;
  }
  if (amqp::method::connection_unblocked unblocked; amqp::decode_as(payload, unblocked)) is_blocked_ = false;
  return {};
}

result<void> amqp_client::expect(amqp::method_id id) {
  const auto since = std::chrono::steady_clock::now();
  while (true) {
    auto frame = next();
    if (!frame) return frame.error();
    if (*frame) {
      if ((*frame)->type == amqp::frame_type::method && amqp::method_id_of((*frame)->payload) == id) {
        answer_ = (*frame)->payload;
        return {};
      }
      continue;
    }
    if (auto ok = await(amqp::method_name(id), since); !ok) return ok;
  }
}

result<void> amqp_client::close() {
  amqp::method::connection_close last;
  last.reply_text = "done";
  return call<amqp::method::connection_close_ok>(last, 0);
}

std::span<const std::byte> as_bytes(std::string_view text) {
  return {reinterpret_cast<const std::byte*>(text.data()), text.size()};
}

std::string table_body(const field_table& table) {
  std::string out;
  encode_table(table, out);
  return out.substr(4);
}

}  // namespace posthorn
