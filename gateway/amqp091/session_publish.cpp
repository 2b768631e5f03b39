// A message comes in here: method, content header, body, routing, and the confirm at the end.
#include "gateway/amqp091/session.hpp"

#include "gateway/amqp091/connection.hpp"
#include "mailbox/message/carbon_copies.hpp"
#include "mailbox/message/link_parcel.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>

namespace posthorn::amqp091 {

namespace {

constexpr std::uint8_t persistent_mode = 2;

// RabbitMQ does not read a larger body at all, whatever its settings.
constexpr std::uint64_t body_size_most = std::uint64_t{512} << 20;

// A larger body comes in more than one chunk of input.
constexpr std::uint64_t upload_min = 256U << 10U;

constexpr std::size_t least_header = 12;

}  // namespace

bool session::on(channel& c, const method::confirm_select& m) {
  if (c.tx != nullptr) {
    return refuse_channel(c.number, reply_code::precondition_failed, "cannot switch from tx to confirm mode",
                          id_of<method::confirm_select>);
  }
  if (!c.confirming) {
    c.confirming = true;
    c.confirm_base = c.published.last();
  }
  if (!m.no_wait) send(c.number, method::confirm_select_ok{});
  return true;
}

bool session::on_publish(channel& c, const method::basic_publish& m) {
  if (!requests_.empty()) return stall();
  if (!core_.admit()) [[unlikely]]
    return false;
  if (m.immediate) {
    return connection_.refuse(reply_code::not_implemented, "immediate=true",
                              id_of<method::basic_publish>);  // [amqp 23]
  }
  auto& content = c.content;
  if (content.exchange != m.exchange) content.exchange = m.exchange;
  content.routing_key = m.routing_key;
  content.mandatory = m.mandatory;
  content.expected = content_in_progress::part::header;
  return true;
}

void session::send_unblocked() {
  if (terms_.wants_blocked) send(0, method::connection_unblocked{});
}

void session::send_blocked(std::string_view reason) {
  if (terms_.wants_blocked) send(0, method::connection_blocked{reason});
}

bool session::on_content_header(channel& c, bytes payload) {
  using part = content_in_progress::part;
  constexpr auto about = id_of<method::basic_publish>;
  auto& content = c.content;
  if (content.expected == part::none) return refuse_content();
  if (content.expected != part::header) {
    return connection_.refuse(reply_code::unexpected_frame,
                              "expected content body, got non content body frame instead", about);
  }
  content_header header;
  if (payload.size() < least_header) {
    return connection_.refuse(
        reply_code::frame_error,
        "a content header of " + std::to_string(payload.size()) + " bytes; the minimum is 12", {});
  }
  if (!decode_content_header(payload, header)) {  // its weight is not 0
    return connection_.refuse(reply_code::unexpected_frame,
                              "expected content header for class 60, got non content header frame instead",
                              about);
  }
  if (header.class_id != method::basic_publish::class_id) {
    return connection_.refuse(reply_code::unexpected_frame,
                              "expected content header for class 60, got one for class " +
                                  std::to_string(header.class_id) + " instead",
                              about);
  }
  if (const auto valid = check_properties(header.properties); !valid) {
    return connection_.refuse(reply_code::syntax_error, valid.error().text, about);
  }
  // A reader of the message could not find the end of a value of an unknown type [amqp 78].
  if (has_headers(header.properties)) {
    if (const auto valid = check_table(headers_of(header.properties)); !valid)
      return connection_.refuse(reply_code::syntax_error, valid.error().text, about);
  }
  if (header.body_size > body_size_most) [[unlikely]] {  // [amqp 30]
    return connection_.refuse(reply_code::frame_error,
                              "content body size " + std::to_string(header.body_size) +
                                  " exceeds maximum allowed size " + std::to_string(body_size_most),
                              about);
  }
  if (const auto no = core_.check_message(header.properties, header.body_size)) [[unlikely]] {
    const auto size_max = server_.settings.message_size_max;
    if (header.body_size <= size_max) return refuse_properties(c, *no);
    // The limit applies to each message of a parcel.
    const auto parcel_max =
        std::min(size_max + parcel_size_max + envelope::metadata_size_max, envelope::body_size_max);
    if (content.exchange != parcel_exchange || header.body_size > parcel_max) return refuse(c, about, *no);
  }
  std::string rewritten;
  if (const auto reply_to = reply_to_of(header.properties);
      reply_to && *reply_to == gateway::reply_queue) {  // [amqp 35]
    if (!c.replies)
      return refuse_properties(c, {refusal::kind::precondition_failed, "fast reply consumer does not exist"});
    rewritten = gateway::with_reply_to(header.properties, c.replies->address);
    header.properties = std::as_bytes(std::span{rewritten});
  }
  if (header.body_size > upload_min) [[unlikely]] {
    auto reserved = core_.admit_upload(header.body_size);
    if (!reserved) return false;
    content.upload = std::move(*reserved);
  }
  content.builder =
      envelope_builder{content.exchange, content.routing_key, header.properties,
                       delivery_mode_of(header.properties) == persistent_mode, header.body_size};
  content.expected = part::body;
  if (header.body_size == 0) on_message(c);  // [amqp 33]
  return is_running();
}

bool session::on_body(channel& c, bytes payload) {
  constexpr auto about = id_of<method::basic_publish>;
  auto& content = c.content;
  if (content.expected == content_in_progress::part::none) return refuse_content();
  if (content.expected != content_in_progress::part::body) {
    return connection_.refuse(reply_code::unexpected_frame,
                              "expected content header for class 60, got non content header frame instead",
                              about);
  }
  if (payload.size() > content.builder.body_missing()) {
    return connection_.refuse(reply_code::frame_error, "content body frame exceeds remaining content size",
                              about);
  }
  content.builder.append_body(payload);
  if (content.builder.body_missing() == 0) on_message(c);
  return is_running();
}

void session::on_message(channel& c) {
  auto& content = c.content;
  content.expected = content_in_progress::part::none;
  auto message = content.builder.finish();
  const auto counted_until_forwarded = std::move(content.upload);
  constexpr auto about = id_of<method::basic_publish>;
  if (auto no = core_.route(c, message)) [[unlikely]] {
    if (content.exchange == parcel_exchange) no = core_.forward_parcel(c, *message);
    if (no) refuse(c, about, *no);
  } else if (c.tx != nullptr) [[unlikely]] {
    if (const auto full = core_.hold(*c.tx, c, std::move(message), content.mandatory))
      refuse(c, about, *full);
  } else {
    core_.forward(c, std::move(message), c.route.queues, content.mandatory);
    if (c.route.queues.empty()) core_.report_settled(c);
  }
}

bool session::refuse_properties(channel& c, const refusal& why) {
  return refuse(c, id_of<method::basic_publish>, core_.check_exchange(c, c.content.exchange).value_or(why));
}

void session::return_message(const session_channel& c, const envelope& message) {
  const auto visible = without_blind_copies(message.properties());  // [amqp 31]
  const auto properties = visible ? std::as_bytes(std::span{*visible}) : message.properties();
  encode_with_content(
      c.number,
      method::basic_return{reply_code::no_route, "NO_ROUTE", message.exchange(), message.routing_key()},
      properties, message.body(), terms_.frame_max, out_);
}

// One confirm covers all publishes that can be confirmed, in their order, and never one that is not safe [amqp 25].
void session::confirm(channel& c, std::uint64_t last, std::span<const std::uint64_t> rejected) {
  if (!c.confirming || last <= c.confirm_base) return;
  const auto confirm_up_to = [&](std::uint64_t tag) {
    if (tag <= c.confirmed) return;
    send(c.number, method::basic_ack{tag, tag - c.confirmed > 1});
    c.confirmed = tag;
  };
  for (const auto number : rejected) {
    if (number <= c.confirm_base) continue;
    const auto tag = number - c.confirm_base;
    confirm_up_to(tag - 1);
    send(c.number, method::basic_nack{tag, false, true});  // the last bit says nothing here: as RabbitMQ
    c.confirmed = tag;
  }
  confirm_up_to(last - c.confirm_base);
}

}  // namespace posthorn::amqp091
