#include "gateway/zmtp/frame.hpp"

#include "base/readable_text.hpp"
#include "mailbox/message/field_table.hpp"

namespace posthorn::zmtp {

namespace {

constexpr unsigned more_flag = 1, long_flag = 2, command_flag = 4;
constexpr std::size_t ttl_size = 2, ping_context_size_max = 16;

void append_header(std::string& out, unsigned flags, std::size_t size) {
  const bool is_long = size > UINT8_MAX;
  out += static_cast<char>(is_long ? flags | long_flag : flags);
  if (is_long) return big_endian::append<std::uint64_t>(out, size);
  out += static_cast<char>(size);
}

error above_limit(std::string_view what, std::size_t limit, std::string_view unit) {
  return refused(std::string{what} + " exceeds the limit of " + std::to_string(limit) + ' ' +
                 std::string{unit});
}

}  // namespace

result<std::size_t> frame_reader::read(std::string_view input, const message_limits& limits) {
  frames_.clear();
  commands_.clear();
  expected_size_ = 0;
  std::size_t message_room = limits.size, command_room = limits.command_size;
  for (auto rest = input; !rest.empty();) {
    const unsigned flags = static_cast<unsigned char>(rest[0]);
    if ((flags & ~long_flag) > command_flag) return refused("invalid frame flags " + std::to_string(flags));
    const bool is_long = (flags & long_flag) != 0, is_command = (flags & command_flag) != 0;
    const std::size_t header_size = is_long ? 9 : 2;
    if (rest.size() < header_size) break;
    const std::uint64_t size = is_long ? counter_in(rest.substr(1, 8)) : static_cast<unsigned char>(rest[1]);
    rest.remove_prefix(header_size);

    auto& room = is_command ? command_room : message_room;
    if (size > room)
      return is_command ? above_limit("a command", limits.command_size, "bytes")
                        : above_limit("a message", limits.size, "bytes");
    room -= size;
    if ((is_command ? commands_.size() : frames_.size()) == limits.frame_count)
      return above_limit("a message", limits.frame_count, "frames");
    const bool is_last = is_command ? frames_.empty() : (flags & more_flag) == 0;
    if (size > rest.size()) {
      if (is_last) expected_size_ = input.size() - rest.size() + size;
      break;
    }

    auto body = rest.substr(0, size);
    rest.remove_prefix(size);
    if (is_command) {
      const auto name = take_short_string(body);
      if (!name || name->empty()) return refused("a command has no name");
      commands_.push_back({*name, body});
    } else {
      frames_.push_back(body);
    }
    if (is_last) return input.size() - rest.size();
  }
  return std::size_t{0};
}

std::optional<std::string_view> take_short_string(std::string_view& rest) noexcept {
  if (rest.empty() || static_cast<unsigned char>(rest[0]) >= rest.size()) return std::nullopt;
  const auto text = rest.substr(1, static_cast<unsigned char>(rest[0]));
  rest.remove_prefix(1 + text.size());
  return text;
}

void append_short_string(std::string& out, std::string_view text) {
  text = text.substr(0, UINT8_MAX);
  out += static_cast<char>(text.size());
  out += text;
}

std::string counter_bytes(std::uint64_t counter) {
  std::string out;
  big_endian::append(out, counter);
  return out;
}

std::uint64_t counter_in(std::string_view bytes) noexcept {
  return bytes.size() == 8 ? big_endian::load<std::uint64_t>(reinterpret_cast<const std::byte*>(bytes.data()))
                           : 0;
}

void append_frame(std::string& out, std::string_view body) {
  append_header(out, more_flag, body.size());
  out += body;
}

void append_last_frame(std::string& out, std::string_view body) {
  append_header(out, 0, body.size());
  out += body;
}

void append_command(std::string& out, std::string_view name, std::string_view data) {
  append_header(out, command_flag, 1 + name.size() + data.size());
  append_short_string(out, name);
  out += data;
}

void append_error(std::string& out, std::string_view reason) {
  std::string data;
  append_short_string(data, header_text(reason));
  append_command(out, "ERROR", data);
}

void append_ping(std::string& out, std::uint64_t counter) {
  append_command(out, "PING", std::string(ttl_size, '\0') + counter_bytes(counter));
}

void append_padded_ping(std::string& out, std::uint64_t counter) {
  static const auto padding = [] {
    constexpr std::size_t libzmq_buffer_size = 8192;
    std::string made;
    while (made.size() < libzmq_buffer_size)
      append_command(made, "PONG", std::string(ping_context_size_max, '\0'));
    return made;
  }();
  append_ping(out += padding, counter);
}

result<void> append_pong(std::string& out, std::string_view ping) {
  if (ping.size() < ttl_size) return refused("a PING has no time to live");
  append_command(out, "PONG", ping.substr(ttl_size, ping_context_size_max));
  return {};
}

}  // namespace posthorn::zmtp
