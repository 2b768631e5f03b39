#include "mailbox/routing/key_prefix.hpp"

#include "mailbox/message/envelope.hpp"
#include "mailbox/message/field_table.hpp"

#include <array>

namespace posthorn {

namespace {

// The length of the name, the name, and the type of the value. Routing compares these without decoding the table.
constexpr std::string_view key_prefix_head = "\x0Dx-zmtp-prefixS";

std::string_view escaped_key_byte(char letter, std::array<char, 3>& buffer) noexcept {
  constexpr std::string_view digits = "0123456789ABCDEF";
  const auto code = static_cast<unsigned char>(letter);
  const bool is_plain = code >= ' ' && code <= '~' && code != '%';
  buffer = {is_plain ? letter : '%', digits[code / 16U], digits[code % 16U]};
  return {buffer.data(), is_plain ? 1 : buffer.size()};
}

}  // namespace

std::string key_prefix_arguments(std::string_view prefix) {
  std::array<char, 3> buffer{};
  std::string value;
  for (const char letter : prefix) value += escaped_key_byte(letter, buffer);
  std::string out{key_prefix_head};
  big_endian::append(out, static_cast<std::uint32_t>(value.size()));
  return out + value;
}

bool matches_key_prefix(std::string_view arguments, std::string_view routing_key) noexcept {
  if (arguments.size() < key_prefix_head.size() + 4 || !arguments.starts_with(key_prefix_head)) return true;
  auto rest = arguments.substr(key_prefix_head.size() + 4);
  const auto* length = reinterpret_cast<const std::byte*>(arguments.data() + key_prefix_head.size());
  if (big_endian::load<std::uint32_t>(length) != rest.size()) return true;
  std::array<char, 3> buffer{};
  for (const char letter : routing_key) {
    const auto escaped = escaped_key_byte(letter, buffer);
    if (!rest.starts_with(escaped)) return rest.empty();
    rest.remove_prefix(escaped.size());
  }
  return rest.empty() || routing_key.size() >= envelope::name_size_max;
}

}  // namespace posthorn
