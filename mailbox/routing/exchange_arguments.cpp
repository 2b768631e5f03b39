#include "mailbox/routing/exchange_arguments.hpp"

#include "mailbox/message/refusal.hpp"
#include "mailbox/queue/deduplication.hpp"
#include "mailbox/routing/delayed.hpp"
#include "mailbox/routing/federation.hpp"
#include "mailbox/routing/recent_history.hpp"

#include <algorithm>
#include <array>
#include <string_view>
#include <utility>
#include <variant>

namespace posthorn {

namespace {

struct hashed_property {
  std::string_view name;
  hash_source::part part;
};
constexpr std::array<hashed_property, 3> hashed_properties = {{
    {"correlation_id", hash_source::part::correlation_id},
    {"message_id", hash_source::part::message_id},
    {"timestamp", hash_source::part::timestamp},
}};

const hashed_property* hashed_property_of(const field_table& arguments) noexcept {
  const auto* value = arguments.find("hash-property");
  const auto name = value == nullptr ? std::nullopt : as_string(*value);
  const auto found = std::find_if(hashed_properties.begin(), hashed_properties.end(),
                                  [&](const hashed_property& p) { return p.name == name; });
  return found == hashed_properties.end() ? nullptr : &*found;
}

std::optional<std::string> invalid_hash_source(const field_table& arguments, const std::string& described) {
  for (const std::string_view name : {"hash-header", "hash-property"}) {
    if (const auto* value = arguments.find(name); value != nullptr && value->type != 'S') {
      return "invalid type " + quoted_name(type_name(value->type)) + " for arg " + quoted_name(name) +
             " in " + described;
    }
  }
  const auto* property = arguments.find("hash-property");
  if (property == nullptr) return std::nullopt;
  if (arguments.contains("hash-header")) return "hash-header and hash-property are mutually exclusive";
  if (hashed_property_of(arguments) == nullptr) {
    return "Unsupported property: " + std::string{*as_string(*property)};
  }
  return std::nullopt;
}

// The rules of an exchange that remembers messages, or why it may not be declared.
std::variant<std::optional<deduplication_rules>, std::string> deduplication_of(exchange_type type,
                                                                               const field_table& arguments) {
  if (type == exchange_type::delayed) {
    auto inner = delayed_type_of(arguments);
    if (auto* why = std::get_if<std::string>(&inner)) return std::move(*why);
    type = std::get<exchange_type>(inner);
  }
  return deduplication_of_exchange(to_string(type), arguments);
}

}  // namespace

std::optional<std::string> invalid_exchange_arguments(exchange_type type, const field_table& arguments,
                                                      const std::string& described) {
  if (const auto* alternate = arguments.find("alternate-exchange");
      alternate != nullptr && alternate->type != 'S') {
    return "invalid type " + quoted_name(type_name(alternate->type)) + " for arg 'alternate-exchange' in " +
           described;
  }
  const auto deduplication = deduplication_of(type, arguments);
  if (const auto* wrong = std::get_if<std::string>(&deduplication)) return *wrong;
  const auto routes_as = routing_type_of(type, arguments);
  if (routes_as == exchange_type::recent_history) return recent_history::invalid(arguments);
  if (routes_as == exchange_type::federation_upstream) return hop_limit::invalid(arguments);
  if (routes_as == exchange_type::consistent_hash) return invalid_hash_source(arguments, described);
  return std::nullopt;
}

exchange_type routing_type_of(exchange_type type, const field_table& arguments) {
  if (type == exchange_type::delayed) {
    const auto inner = delayed_type_of(arguments);
    const auto* known = std::get_if<exchange_type>(&inner);  // it is, unless the store says otherwise
    type = known != nullptr ? *known : exchange_type::direct;
  }
  return type == exchange_type::deduplicating ? exchange_type::fanout : type;
}

bool remembers_messages(exchange_type type, const field_table& arguments) {
  const auto rules = deduplication_of(type, arguments);
  const auto* valid = std::get_if<std::optional<deduplication_rules>>(&rules);
  return valid != nullptr && valid->has_value();
}

hash_source hash_source_of(const field_table& arguments) {
  if (const auto* header = arguments.find("hash-header"); header != nullptr && header->type == 'S') {
    return {hash_source::part::header, std::string{*as_string(*header)}};
  }
  if (const auto* property = hashed_property_of(arguments)) return {property->part, {}};
  return {};
}

}  // namespace posthorn
