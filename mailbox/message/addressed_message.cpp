#include "mailbox/message/addressed_message.hpp"

#include "mailbox/message/field_table.hpp"

namespace posthorn {

namespace {

// The properties begin as an empty list does, with two zeros. The length of the name, the name and the real properties follow.
// A length of 0 says that the real one follows in two octets.
constexpr std::size_t address_at = 3, long_address_at = 5;

}  // namespace

envelope_ptr with_address(std::string_view to, const envelope& message) {
  expects(to.size() <= UINT16_MAX, "an address is a few names long");
  const bool is_long = to.size() > UINT8_MAX;
  std::string properties{'\0', '\0', is_long ? '\0' : static_cast<char>(to.size())};
  properties.reserve(long_address_at + to.size() + message.properties().size());
  if (is_long) big_endian::append(properties, static_cast<std::uint16_t>(to.size()));
  properties += to;
  properties.append(reinterpret_cast<const char*>(message.properties().data()), message.properties().size());
  return copy_envelope(message, {.properties = std::as_bytes(std::span{properties})});
}

result<addressed_message> take_address(const envelope& addressed) {
  const auto all = addressed.properties();
  auto at = address_at;
  auto size = all.size() < at ? 0 : std::to_integer<std::size_t>(all[at - 1]);
  if (size == 0 && all.size() >= long_address_at) {
    size = big_endian::load<std::uint16_t>(&all[at]);
    at = long_address_at;
  }
  if (size == 0 || all.size() < at + size) return corrupted("a message has no destination");
  return addressed_message{{reinterpret_cast<const char*>(all.data()) + at, size},
                           copy_envelope(addressed, {.properties = all.subspan(at + size)})};
}

}  // namespace posthorn
