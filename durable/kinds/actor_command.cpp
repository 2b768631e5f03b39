#include "durable/kinds/actor_command.hpp"

#include "mailbox/message/properties.hpp"

#include <array>
#include <charconv>
#include <string>

namespace posthorn {

namespace {

// No client can declare an exchange with this name, so none can send an order.
constexpr std::string_view order_exchange = "amq.posthorn.actors";
constexpr std::array<std::string_view, 16> order_types{
    "posthorn.forget",          "posthorn.refresh",        "posthorn.expire",
    "posthorn.remove",          "posthorn.expire_keys",    "posthorn.check_queue_waits",
    "posthorn.check_all_waits", "posthorn.continue_check", "posthorn.put",
    "posthorn.migrate",         "posthorn.republish",      "posthorn.find_family",
    "posthorn.erase",           "posthorn.expire_outputs", "posthorn.erase_traces",
    "posthorn.letters_erased"};

}  // namespace

envelope_ptr order_text::as_message(std::string_view actor, std::string_view details) const {
  basic_properties properties;
  properties.content_type = "application/json";
  properties.delivery_mode = std::uint8_t{2};
  properties.type = std::string{order_types.at(static_cast<std::size_t>(what))};
  std::string encoded;
  encode_properties(properties, encoded);
  const auto body = std::to_string(idle_time.count()).append(details);
  return make_envelope(order_exchange, actor, std::as_bytes(std::span{encoded}), true,
                       std::as_bytes(std::span{body}));
}

std::optional<order_text> order_text::in(const envelope& message) {
  if (message.exchange() != order_exchange) [[likely]]
    return std::nullopt;
  const auto type = text_property(message.properties(), property::type);
  const auto* const body = reinterpret_cast<const char*>(message.body().data());
  std::int64_t time = 0;
  if (std::from_chars(body, body + message.body().size(), time).ec != std::errc{}) return std::nullopt;
  for (std::size_t index = 0; index < order_types.size(); ++index) {
    if (type == order_types.at(index))
      return order_text{static_cast<verb>(index), std::chrono::milliseconds{time}};
  }
  return std::nullopt;
}

}  // namespace posthorn
