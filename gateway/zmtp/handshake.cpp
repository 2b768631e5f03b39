#include "gateway/zmtp/handshake.hpp"

#include "access/token_shape.hpp"
#include "base/letter_case.hpp"
#include "base/readable_text.hpp"
#include "mailbox/message/field_table.hpp"

#include <algorithm>
#include <array>

namespace posthorn::zmtp {

namespace {

// The offsets of a greeting's fields.
constexpr std::size_t major_at = 10, minor_at = 11, mechanism_at = 12, as_server_at = 32;

// ZMTP 2.0 numbers the types in this order, from 1.
constexpr std::array<socket_type, 10> socket_types{{
    {"PUB", role::publisher, "SUB"},
    {"SUB", role::subscriber, "PUB"},
    {"REQ", role::requester, "ROUTER"},
    {"REP", role::worker, "DEALER"},
    {"DEALER", role::requester, "ROUTER"},
    {"ROUTER", role::worker, "DEALER"},
    {"PULL", role::consumer, "PUSH"},
    {"PUSH", role::producer, "PULL"},
    {"XPUB", role::publisher, "SUB"},
    {"XSUB", role::subscriber, "PUB"},
}};

error unsupported_socket(std::string_view name) {
  return refused("the socket type " + in_quotes(name.substr(0, 32)) +
                 " is not supported: use PUSH, PULL, PUB, XPUB, SUB, XSUB, REQ, DEALER, REP or ROUTER");
}

std::string mechanism_name(mechanism_kind mechanism) {
  return mechanism == mechanism_kind::null ? "NULL" : "PLAIN";
}

std::optional<mechanism_kind> mechanism_of_field(std::string_view field) {
  for (const auto known : {mechanism_kind::null, mechanism_kind::plain}) {
    if (field.starts_with(mechanism_name(known) + '\0')) return known;
  }
  return std::nullopt;
}

}  // namespace

std::string_view name_of(version spoken) noexcept {
  if (spoken == version::v2_0) return "ZMTP 2.0";
  return spoken == version::v3_0 ? "ZMTP 3.0" : "ZMTP 3.1";
}

std::string greeting(mechanism_kind mechanism, bool is_server) {
  auto out = std::string{"\xFF\0\0\0\0\0\0\0\1\x7F\3\1", mechanism_at} + mechanism_name(mechanism);
  out.resize(greeting_size);
  if (is_server && mechanism == mechanism_kind::plain) out[as_server_at] = 1;
  return out;
}

std::optional<mechanism_kind> mechanism_in(std::string_view received) {
  return mechanism_of_field(received.substr(mechanism_at));
}

void append_property(std::string& out, std::string_view name, std::string_view value) {
  append_short_string(out, name);
  big_endian::append(out, static_cast<std::uint32_t>(value.size()));
  out += value;
}

result<std::size_t> handshake::read(std::string_view input, std::string& out) {
  expects(phase_ != phase::login && phase_ != phase::done, "the handshake waits for input");
  if (input.empty()) return std::size_t{0};
  if (phase_ == phase::signature) return read_signature(input, out);
  if (phase_ == phase::version) return read_version(input, out);
  return phase_ == phase::greeting ? read_greeting(input) : read_command(input);
}

// Each side sends the rest of its greeting only when it knows the other's major version.
result<std::size_t> handshake::read_signature(std::string_view input, std::string& out) {
  if (input[0] != '\xFF' || (input.size() >= major_at && input[major_at - 1] != '\x7F'))
    return refused("this port is a ZeroMQ endpoint, and the peer does not speak ZMTP 2.0 or later");
  if (input.size() < major_at) return std::size_t{0};
  out += greeting(mechanism_, true).substr(0, minor_at);
  phase_ = phase::version;
  return major_at;
}

result<std::size_t> handshake::read_version(std::string_view input, std::string& out) {
  if (input.size() < 2) return std::size_t{0};
  const unsigned first = static_cast<unsigned char>(input[0]), second = static_cast<unsigned char>(input[1]);
  if (first >= 3) {
    peer_.speaks = first == 3 && second == 0 ? version::v3_0 : version::v3_1;
    out += greeting(mechanism_, true).substr(minor_at);
    phase_ = phase::greeting;
    return std::size_t{2};
  }
  // ZMTP 2.0 sends its revision and its socket type.
  if (first == 0) return refused("ZMTP 1.0 is not supported");
  if (mechanism_ != mechanism_kind::null)
    return refused("this endpoint requires the mechanism PLAIN, which ZMTP 2.0 lacks");
  if (second == 0 || second > socket_types.size()) return unsupported_socket(std::to_string(second));
  peer_.speaks = version::v2_0;
  peer_.socket = socket_types[second - 1];
  phase_ = phase::login;
  return std::size_t{2};
}

result<std::size_t> handshake::read_greeting(std::string_view input) {
  constexpr auto size = greeting_size - mechanism_at;
  if (input.size() < size) return std::size_t{0};
  if (mechanism_of_field(input) != mechanism_)
    return refused("this endpoint requires the mechanism " + mechanism_name(mechanism_));
  phase_ = mechanism_ == mechanism_kind::plain ? phase::hello : phase::login;
  return size;
}

result<std::size_t> handshake::read_command(std::string_view input) {
  frame_reader reader;
  const bool is_initiate = mechanism_ == mechanism_kind::plain && phase_ == phase::metadata;
  auto size = reader.read(input, {.command_size = command_size_max + (is_initiate ? token_size_max : 0)});
  if (!size || *size == 0) return size;
  const bool is_hello = phase_ == phase::hello;
  const std::string expected = is_hello                              ? "HELLO"
                               : mechanism_ == mechanism_kind::plain ? "INITIATE"
                                                                     : "READY";
  if (!reader.frames().empty() || reader.commands()[0].name != expected)
    return refused("expected the command " + expected);
  const auto data = reader.commands()[0].data;
  if (const auto handled = is_hello ? on_hello(data) : on_metadata(data); !handled) return handled.error();
  phase_ = is_hello ? phase::login : phase::done;
  return size;
}

result<void> handshake::on_hello(std::string_view data) {
  const auto user = take_short_string(data);
  const auto password = take_short_string(data);
  if (!user || !password || !data.empty()) return refused("malformed HELLO");
  credentials_ = {std::string{*user}, std::string{*password}};
  return {};
}

result<void> handshake::on_metadata(std::string_view data) {
  while (!data.empty()) {
    const auto name = take_short_string(data);
    if (!name || data.size() < 4) return refused("malformed metadata");
    const std::size_t size = big_endian::load<std::uint32_t>(reinterpret_cast<const std::byte*>(data.data()));
    if (size > data.size() - 4) return refused("malformed metadata");
    if (auto taken = on_property(*name, data.substr(4, size)); !taken) return taken;
    data.remove_prefix(4 + size);
  }
  if (peer_.socket.name.empty()) return refused("the property Socket-Type is missing");
  return {};
}

result<void> handshake::on_property(std::string_view name, std::string_view value) {
  const auto is = [name](std::string_view known) { return http::is_same(name, known); };
  if (is("Socket-Type")) {
    const auto* found = std::ranges::find(socket_types, value, &socket_type::name);
    if (found == socket_types.end()) return unsupported_socket(value);
    peer_.socket = *found;
  } else if (is("Identity")) {
    peer_.identity = value.substr(0, UINT8_MAX);
  } else if (is("X-token") && lacks_password()) {
    credentials_.password = value;
  } else if (is("X-confirm")) {
    if (value != "true" && value != "false") return refused("the property X-confirm must be true or false");
    peer_.confirm = value == "true";
  } else if (is("X-exchange") || is("X-queue")) {
    if (value.empty() || value.size() > UINT8_MAX || value.find_first_of("\r\n") != std::string_view::npos)
      return refused("the property " + std::string{name} + " must have 1 to 255 bytes without line ends");
    (is("X-queue") ? peer_.queue : peer_.exchange) = value;
  }
  return {};
}

void handshake::on_login(std::string& out) {
  expects(phase_ == phase::login, "the handshake waits for the login");
  if (mechanism_ == mechanism_kind::plain) append_command(out, "WELCOME");
  phase_ = peer_.speaks == version::v2_0 ? phase::done : phase::metadata;
}

void handshake::accept(std::string& out) const {
  expects(phase_ == phase::done, "the peer has finished its handshake");
  const auto own = peer_.socket.counterpart;
  if (peer_.speaks == version::v2_0) {
    out += static_cast<char>(
        1 + (std::ranges::find(socket_types, own, &socket_type::name) - socket_types.begin()));
    append_last_frame(out, "");  // The node has no identity.
  } else {
    std::string metadata;
    append_property(metadata, "Socket-Type", own);
    append_command(out, "READY", metadata);
  }
  if (peer_.socket.acts_as != role::publisher) return;
  // The node subscribes to everything.
  if (peer_.speaks == version::v3_1) return append_command(out, "SUBSCRIBE");
  append_last_frame(out, "\1");
}

}  // namespace posthorn::zmtp
