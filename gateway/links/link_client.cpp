#include "gateway/links/link_client.hpp"

#include "base/readable_text.hpp"
#include "broker/telemetry/discards.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/routing/delayed.hpp"

#include <algorithm>

namespace posthorn::gateway {

using amqp091::any_method;
using amqp091::encode;

link_client::link_client(link_uri uri, const std::string& role, std::string connection_name)
    : link_end{std::move(uri), role}, connection_name_{std::move(connection_name)} {
  out_.assign(amqp091::protocol_header.data(), amqp091::protocol_header.size());
}

void link_client::keep_alive(std::chrono::milliseconds silence) {
  if (uri_.heartbeat.count() != 0 && 2 * silence >= uri_.heartbeat)
    out_.append(amqp091::heartbeat_frame.data(), amqp091::heartbeat_frame.size());
}

std::size_t link_client::on_input(std::span<const std::byte> input) {
  std::size_t used = 0;
  for (amqp091::frame frame; !is_closed(); used += frame.size) {
    // A broker sends a content header as one frame, even if that exceeds the negotiated size.
    constexpr std::uint32_t size_max = envelope::properties_size_max;
    const auto status = amqp091::decode_frame(input.subspan(used), size_max, frame);
    if (status == amqp091::frame_status::incomplete) break;
    if (status != amqp091::frame_status::complete)
      fail(is_started_ ? "it sent a malformed frame"
                       : "it does not speak AMQP 0-9-1: check the port, and whether it needs amqps://");
    on_frame(frame);
  }
  return used;
}

void link_client::on_frame(const amqp091::frame& frame) {
  if (frame.type == amqp091::frame_type::heartbeat || (phase_ == phase::closing && frame.channel != 0))
    return;
  if (frame.channel > (is_open() ? control_channel : 0))
    fail("it sent a frame for a channel that is not open");
  if (frame.type != amqp091::frame_type::method) return on_content(frame);
  const auto decoded = amqp091::decode_method(frame.payload);
  if (!decoded) fail("it sent a malformed method: " + decoded.error().explanation);
  if (frame.channel == 0) return on_connection_method(*decoded);
  on_channel_method(frame.channel, *decoded);
}

void link_client::on_connection_method(const any_method& what) {
  constexpr std::uint32_t frame_size_min = 4096;
  if (const auto* const closed = std::get_if<method::connection_close>(&what)) {
    encode(0, method::connection_close_ok{}, out_);
    if (std::exchange(phase_, phase::closed) != phase::closing) fail(closed->reply_text);
  } else if (phase_ == phase::closing) {
    if (std::holds_alternative<method::connection_close_ok>(what)) phase_ = phase::closed;
  } else if (const auto* const blocked = std::get_if<method::connection_blocked>(&what)) {
    blocked_by_ = one_line(title_ + " blocks publishers: " + std::string{blocked->reason});
  } else if (std::holds_alternative<method::connection_unblocked>(what)) {
    blocked_by_.clear();
  } else if (const auto* const start = std::get_if<method::connection_start>(&what);
             start != nullptr && !is_started_) {
    log_in(*start);
  } else if (const auto* const tune = std::get_if<method::connection_tune>(&what);
             tune != nullptr && is_started_ && !std::exchange(is_tuned_, true)) {
    if (tune->frame_max != 0)
      frame_max_ = std::clamp<std::uint32_t>(tune->frame_max, frame_size_min, envelope::properties_size_max);
    encode(0,
           method::connection_tune_ok{control_channel, frame_max_,
                                      static_cast<std::uint16_t>(uri_.heartbeat.count())},
           out_);
    encode(0, method::connection_open{uri_.vhost, {}, false}, out_);
  } else if (std::holds_alternative<method::connection_open_ok>(what) && is_tuned_ && !is_open()) {
    phase_ = phase::open;
    for (const auto channel : {data_channel, control_channel}) request(channel, method::channel_open{});
  } else {
    fail("it sent an unexpected " + std::string{amqp091::method_name(what)});
  }
}

void link_client::log_in(const method::connection_start& start) {
  is_started_ = true;
  const auto server = decode_table(start.server_properties);
  if (!server) fail("its properties are malformed");
  if (const auto* const name = server->find("cluster_name")) cluster_name_ = as_string(*name).value_or("");
  const auto* const offered = server->find("capabilities");
  supports_parcels_ =
      offered != nullptr && as_table(*offered) != nullptr && as_table(*offered)->contains(parcel_capability);

  field_table capabilities;
  for (const auto* name : {"consumer_cancel_notify", "connection.blocked", "authentication_failure_close"})
    capabilities.add(name, field_value::of_bool(true));
  std::string properties;
  encode_table({{"capabilities", field_value::of_table(std::move(capabilities))},
                {"connection_name", field_value::of_string(connection_name_)},
                {"product", field_value::of_string("Posthorn")}},
               properties);
  const auto response = uri_.is_external ? ""
                                         : '\0' + uri_.user.value_or("guest") + '\0' +
                                               std::string{uri_.user ? uri_.password.reveal() : "guest"};
  encode(0,
         method::connection_start_ok{std::as_bytes(std::span{properties}).subspan(sizeof(std::uint32_t)),
                                     uri_.is_external ? "EXTERNAL" : "PLAIN", response, "en_US"},
         out_);
}

void link_client::on_channel_method(std::uint16_t channel, const any_method& what) {
  if (channel == control_channel) return on_reply(channel, what);
  if (incoming_.expected != incoming_message::part::none) fail("it sent a method in the middle of a message");
  if (const auto* const delivered = std::get_if<method::basic_deliver>(&what)) {
    incoming_.expected = incoming_message::part::header;
    incoming_.tag = delivered->delivery_tag;
    incoming_.redelivered = delivered->redelivered;
    incoming_.exchange = delivered->exchange;
    incoming_.routing_key = delivered->routing_key;
  } else if (const auto* const ack = std::get_if<method::basic_ack>(&what)) {
    if (on_confirm) on_confirm(ack->multiple ? 0 : ack->delivery_tag, ack->delivery_tag, true);
  } else if (const auto* const nack = std::get_if<method::basic_nack>(&what)) {
    rejection_ = usual_rejection;
    if (on_confirm) on_confirm(nack->multiple ? 0 : nack->delivery_tag, nack->delivery_tag, false);
  } else if (const auto* const returned = std::get_if<method::basic_return>(&what)) {
    if (!on_returned) fail("no queue " + in_quotes(returned->routing_key));
    incoming_.expected = incoming_message::part::header;
    incoming_.is_returned = true;
    incoming_.exchange = returned->exchange;
    incoming_.routing_key = returned->routing_key;
  } else if (std::holds_alternative<method::basic_cancel>(what)) {
    if (on_cancelled) on_cancelled();
  } else {
    on_reply(channel, what);
  }
}

void link_client::on_reply(std::uint16_t channel, const any_method& what) {
  auto& state = channels_.at(channel - 1U);
  const auto* const closed = std::get_if<method::channel_close>(&what);
  const bool is_tolerated = closed != nullptr && channel == control_channel &&
                            closed->reply_code == amqp091::reply_code::not_found && state.sent_count != 0 &&
                            state.requests.front().if_missing;
  if (closed != nullptr && !is_tolerated) fail(closed->reply_text);
  if (state.sent_count == 0) fail("it sent an unexpected " + std::string{amqp091::method_name(what)});
  const auto asked = std::move(state.requests.front());
  state.requests.pop_front();
  --state.sent_count;
  ++reply_count_;
  if (is_tolerated) {
    // The broker has discarded the later requests.
    encode(channel, method::channel_close_ok{}, out_);
    encode(channel, method::channel_open{}, state.requests.emplace_front().frame);
    state.sent_count = 0;
  }
  send_requests(state);
  if (is_tolerated) return asked.if_missing();
  if (asked.then) asked.then(what);
}

void link_client::request(std::uint16_t channel, const any_method& what, reply_handler then,
                          std::function<void()> if_missing) {
  expects(is_open(), "a link sends requests on an open connection");
  auto& state = channels_.at(channel - 1U);
  encode(channel, what,
         state.requests.emplace_back(open_request{{}, std::move(then), std::move(if_missing)}).frame);
  send_requests(state);
}

void link_client::send_requests(channel_state& channel) {
  constexpr std::size_t pipelined_max = 64;
  while (channel.sent_count < std::min(channel.requests.size(), pipelined_max))
    out_ += channel.requests[channel.sent_count++].frame;
}

void link_client::on_content(const amqp091::frame& frame) {
  using part = incoming_message::part;
  const auto text_of = [](std::span<const std::byte> bytes) {
    return std::string_view{reinterpret_cast<const char*>(bytes.data()), bytes.size()};
  };
  auto& in = incoming_;
  const bool is_header = frame.type == amqp091::frame_type::header;
  if (frame.channel != data_channel || in.expected != (is_header ? part::header : part::body))
    fail("it sent an unexpected content frame");
  std::span<const std::byte> body;
  if (is_header) {
    amqp091::content_header header;
    if (!amqp091::decode_content_header(frame.payload, header) ||
        header.body_size > envelope::body_size_max || !check_properties(header.properties) ||
        !check_table(headers_of(header.properties)))
      fail("it sent a message with a malformed header");
    in.expected = part::body;
    in.size = header.body_size;
    in.properties = text_of(header.properties);
  } else if (in.body.empty() && frame.payload.size() >= in.size) {
    body = frame.payload;
  } else {
    if (in.body.empty()) in.body.reserve(std::min<std::uint64_t>(in.size, 2 * parcel_size_max));
    in.body += text_of(frame.payload);
    body = std::as_bytes(std::span{in.body});
  }
  if (body.size() > in.size) fail("it sent a body that is longer than announced");
  if (body.size() < in.size) return;
  in.expected = part::none;
  const parcel_message message{
      0, in.redelivered, in.exchange, in.routing_key, std::as_bytes(std::span{in.properties}), body};
  if (std::exchange(in.is_returned, false)) {
    on_return(message);
  } else if (on_delivery) {
    on_delivery(in.tag, message);
  }
  std::string{}.swap(in.body);
}

void link_client::on_return(const parcel_message& message) {
  // RabbitMQ's delayed message exchange returns each message that it has stored, so a retry would never end.
  const bool may_be_stored = !supports_parcels_ && delay_of(message.properties) > 0;
  if (!on_unroutable || may_be_stored) return on_returned(message.exchange, message.routing_key);
  rejection_ = one_line("there is no route for " + route_detail(message.exchange, message.routing_key));
  on_unroutable(message);
}

void link_client::acknowledge_up_to(std::uint64_t tag) {
  encode(data_channel, method::basic_ack{tag, true}, out_);
}

void link_client::encode_publish(const parcel_message& message, bool is_mandatory, std::string& to) const {
  amqp091::encode_with_content(data_channel,
                               method::basic_publish{0, message.exchange, message.routing_key, is_mandatory},
                               message.properties, message.body, frame_max_, to);
}

void link_client::close() {
  if (phase_ == phase::opening) phase_ = phase::closed;
  if (!is_open()) return;
  phase_ = phase::closing;
  encode(0, method::connection_close{amqp091::reply_code::reply_success, "OK"}, out_);
}

}  // namespace posthorn::gateway
