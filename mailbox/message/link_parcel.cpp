#include "mailbox/message/link_parcel.hpp"

#include "mailbox/message/calling_user.hpp"
#include "mailbox/message/carbon_copies.hpp"
#include "mailbox/message/properties.hpp"

namespace posthorn {
namespace {

constexpr unsigned parcel_flag_redelivered = 1, parcel_flag_text = 2;

// After a read beyond the end or a limit, `is_valid` is false and all reads return nothing.
struct parcel_reader {
  std::span<const std::byte> rest;
  bool is_valid = true;

  std::span<const std::byte> take(std::size_t size) noexcept {
    is_valid = is_valid && size <= rest.size();
    if (!is_valid) return {};
    const auto taken = rest.first(size);
    rest = rest.subspan(size);
    return taken;
  }
  template <class Number = std::uint64_t>
  Number number() noexcept {
    const auto taken = take(sizeof(Number));
    return is_valid ? big_endian::load<Number>(taken.data()) : Number{};
  }
  std::span<const std::byte> field(std::size_t size_max) noexcept {
    const auto size = number<std::uint32_t>();
    is_valid = is_valid && size <= size_max;
    return take(size);
  }
  std::string_view text(std::size_t size_max) noexcept {
    const auto taken = field(size_max);
    return {reinterpret_cast<const char*>(taken.data()), taken.size()};
  }
};

template <class Bytes>
void append_parcel_field(std::string& out, const Bytes& field) {
  big_endian::append(out, static_cast<std::uint32_t>(field.size()));
  if (!field.empty()) out.append(reinterpret_cast<const char*>(field.data()), field.size());
}

parcel_message read_parcel_message(parcel_reader& in) {
  parcel_message out{in.number()};
  const auto flags = in.number<std::uint8_t>();
  out.redelivered = (flags & parcel_flag_redelivered) != 0;
  out.source.text = (flags & parcel_flag_text) != 0;
  out.source.origin = static_cast<message_origin>(in.number<std::uint8_t>());
  out.exchange = in.text(envelope::name_size_max);
  out.routing_key = in.text(envelope::name_size_max);
  out.properties = in.field(envelope::properties_size_max);
  out.source.native = in.field(envelope::native_size_max);
  out.body = in.field(envelope::body_size_max);
  // A newer version may know more protocols. Their messages arrive with their properties alone.
  // For AMQP 0-9-1, the metadata would be a calling user, which only this node may set.
  if (out.source.origin > message_origin::stomp || out.source.origin == message_origin::amqp091)
    out.source = {.text = out.source.text};
  return out;
}

}  // namespace

field_value to_field(const link_request& request) {
  field_array out;
  for (const auto number :
       {request.link, static_cast<std::uint64_t>(request.what), request.parcel, request.position})
    out.push_back(field_value::of_long(static_cast<std::int64_t>(number)));
  return field_value::of_array(std::move(out));
}

std::optional<link_request> link_request_of(const field_value& argument) {
  const auto* const list = as_array(argument);
  std::array<std::uint64_t, 4> numbers{};
  if (list == nullptr || list->size() < numbers.size()) return std::nullopt;
  for (std::size_t i = 0; i < numbers.size(); ++i) {
    const auto number = as_integer((*list)[i]);
    if (!number) return std::nullopt;
    numbers[i] = static_cast<std::uint64_t>(*number);
  }
  if (numbers[0] == 0 || numbers[1] > static_cast<std::uint64_t>(link_request::mode::release))
    return std::nullopt;
  return link_request{numbers[0], static_cast<link_request::mode>(numbers[1]), numbers[2], numbers[3]};
}

void append_to_parcel(std::string& out, const parcel_head& head) {
  for (const auto number : {head.parcel, head.link, head.epoch, head.serial, head.position})
    big_endian::append(out, number);
  out += static_cast<char>(head.is_mandatory);
}

void append_to_parcel(std::string& out, const parcel_message& message) {
  big_endian::append(out, message.position);
  out += static_cast<char>((message.redelivered ? parcel_flag_redelivered : 0) |
                           (message.source.text ? parcel_flag_text : 0));
  out += static_cast<char>(message.source.origin);
  for (const auto name : {message.exchange, message.routing_key}) append_parcel_field(out, name);
  for (const auto part : {message.properties, message.source.native, message.body})
    append_parcel_field(out, part);
}

void append_to_parcel(std::string& out, const envelope& message, std::uint64_t position, bool redelivered) {
  const auto visible = without_blind_copies(message.properties());
  append_to_parcel(
      out, parcel_message{position, redelivered, message.exchange(), message.routing_key(),
                          visible ? std::as_bytes(std::span{*visible}) : message.properties(), message.body(),
                          user_of(message).empty() ? message.source() : envelope_source{}});
}

envelope_ptr envelope_of_parcel(std::string_view encoded) {
  if (encoded.size() > envelope::body_size_max) return nullptr;
  constexpr std::array<std::byte, 2> no_properties{};
  return make_envelope(parcel_exchange, "", no_properties, false, std::as_bytes(std::span{encoded}));
}

result<link_parcel> read_parcel(std::span<const std::byte> bytes) {
  parcel_reader in{bytes};
  link_parcel out{
      {in.number(), in.number(), in.number(), in.number(), in.number(), in.number<std::uint8_t>() != 0}};
  while (in.is_valid && !in.rest.empty()) {
    if (out.messages.size() == parcel_count_max) return corrupted("a parcel has too many messages");
    const auto& one = out.messages.emplace_back(read_parcel_message(in));
    if (!check_properties(one.properties) || !check_table(headers_of(one.properties)))
      return corrupted("a message in a parcel has malformed properties");
  }
  if (!in.is_valid) return corrupted("a parcel is truncated, or has a field that is too long");
  return out;
}

bool link_position::admit(const link_parcel& request) noexcept {
  const auto& head = request.head;
  if (head.epoch == 0) ++epoch;
  if (head.epoch != epoch || head.serial != serial) return false;
  ++serial;
  if (request.messages.empty() && head.parcel != 0) {
    parcel = head.parcel;
    position = head.position;
  }
  return true;
}

void link_position::accept(const parcel_head& head, const parcel_message& message) noexcept {
  parcel = head.parcel;
  position = message.position;
  ++total;
}

std::string encode_response(const parcel_response& response) {
  std::string out;
  const auto& at = response.at;
  for (const auto number : {at.epoch, at.serial, at.parcel, at.position, at.total})
    big_endian::append(out, number);
  out += static_cast<char>(response.obstacle);
  append_parcel_field(out, response.reason);
  return out;
}

result<parcel_response> read_response(std::span<const std::byte> bytes) {
  constexpr std::size_t reason_size_max = 4096;
  parcel_reader in{bytes};
  parcel_response out{{in.number(), in.number(), in.number(), in.number(), in.number()},
                      static_cast<parcel_response::outcome>(in.number<std::uint8_t>()),
                      std::string{in.text(reason_size_max)}};
  if (!in.is_valid || out.obstacle > parcel_response::outcome::failed)
    return corrupted("the response to a parcel is malformed");
  return out;
}

}  // namespace posthorn
