// Shard rules and keys as the records of the access registry store them.
//
// Errors    the readers throw a std::exception if the value is invalid.
#pragma once

#include "access/shard_rule.hpp"
#include "base/json_text.hpp"

#include <stdexcept>

namespace posthorn {

[[nodiscard]] inline boost::json::array shard_key_as_json(shard_key key) {
  return {static_cast<unsigned>(key.from), unsigned{static_cast<unsigned char>(key.separator)}};
}

[[nodiscard]] inline shard_key shard_key_in(const boost::json::value& from) {
  const shard_key::part part{from.at(0).to_number<std::uint8_t>()};
  if (part > shard_key::part::position) throw std::invalid_argument{"the shard key is unknown"};
  return {part, static_cast<char>(from.at(1).to_number<std::uint8_t>())};
}

[[nodiscard]] inline boost::json::object shard_rule_as_json(const shard_rule& rule) {
  boost::json::object out;
  out["service"] = json_of_text(rule.service);
  out["count"] = rule.count;
  out["replicas"] = rule.replicas;
  out["key"] = shard_key_as_json(rule.key);
  return out;
}

[[nodiscard]] inline shard_rule shard_rule_in(const boost::json::value& from) {
  shard_rule out{std::string{std::string_view{from.at("service").as_string()}},
                 from.at("count").to_number<std::uint32_t>(), from.at("replicas").to_number<std::uint32_t>(),
                 shard_key_in(from.at("key"))};
  if (out.count == 0 || out.count > shard_rule::count_max || out.replicas == 0)
    throw std::invalid_argument{"the number of shards or replicas is out of range"};
  return out;
}

}  // namespace posthorn
