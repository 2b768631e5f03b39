// The types of exchanges, and their names.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace posthorn {

enum class exchange_type : std::uint8_t {
  direct,
  fanout,
  topic,
  headers,
  consistent_hash,  // gives a message to one binding, by a hash of its key, a header or a property, and by the weights
  modulus_hash,  // gives a message to one binding, by a hash of its keys, modulo the number of bindings
  random,        // gives a message to one binding, by chance
  local_random,  // the same among queues of this node
  recent_history,  // a fanout exchange whose last messages also go to queues that are bound later: recent_history.hpp
  delayed,        // routes as the type in its argument says, when a message's time has come: delayed.hpp
  deduplicating,  // a fanout exchange that no message passes twice: deduplication.hpp
  federation_upstream,  // a fanout exchange that drops messages which have made too many hops: federation.hpp
  partitioned,          // a Kafka topic, which gives a message to one of its partitions: topic_definition.hpp
};
inline constexpr exchange_type exchange_types[] = {
    exchange_type::direct,     exchange_type::fanout,          exchange_type::topic,
    exchange_type::headers,    exchange_type::consistent_hash, exchange_type::modulus_hash,
    exchange_type::random,     exchange_type::local_random,    exchange_type::recent_history,
    exchange_type::delayed,    exchange_type::deduplicating,   exchange_type::federation_upstream,
    exchange_type::partitioned};

// Clients declare exchanges by these names: "direct", "x-consistent-hash", …
[[nodiscard]] std::string_view to_string(exchange_type type) noexcept;
[[nodiscard]] std::optional<exchange_type> exchange_type_of(std::string_view name) noexcept;

}  // namespace posthorn
