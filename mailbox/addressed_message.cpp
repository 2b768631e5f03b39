#include "mailbox/addressed_message.hpp"

namespace posthorn {

namespace {

// The properties begin as an empty list does, with two zeros. The length of the name, the name and the real properties follow.
constexpr std::size_t address_at = 3;

envelope_ptr same_but_for(std::span<const std::byte> properties, const envelope& message) {
  return make_envelope(message.exchange(), message.routing_key(), properties, message.persistent(),
                       message.body(), {message.dead_lettered(), message.by_key_alone(), message.failures()});
}

}  // namespace

envelope_ptr with_address(std::string_view to, const envelope& message) {
  expects(to.size() <= envelope::name_size_max, "an actor's name is as short as a routing key");
  std::string properties{'\0', '\0', static_cast<char>(to.size())};
  properties += to;
  properties.append(reinterpret_cast<const char*>(message.properties().data()), message.properties().size());
  return same_but_for(std::as_bytes(std::span{properties}), message);
}

result<addressed_message> take_address(const envelope& addressed) {
  const auto all = addressed.properties();
  const auto size = all.size() < address_at ? 0 : std::to_integer<std::size_t>(all[address_at - 1]);
  if (size == 0 || all.size() < address_at + size) return corrupted("a message does not say whom it is for");
  return addressed_message{{reinterpret_cast<const char*>(all.data()) + address_at, size},
                           same_but_for(all.subspan(address_at + size), addressed)};
}

}  // namespace posthorn
