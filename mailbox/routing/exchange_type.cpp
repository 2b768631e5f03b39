#include "mailbox/routing/exchange_type.hpp"

#include "mailbox/queue/deduplication.hpp"
#include "mailbox/routing/delayed.hpp"

namespace posthorn {

std::string_view to_string(exchange_type type) noexcept {
  switch (type) {
    case exchange_type::direct: return "direct";
    case exchange_type::fanout: return "fanout";
    case exchange_type::topic: return "topic";
    case exchange_type::headers: return "headers";
    case exchange_type::consistent_hash: return "x-consistent-hash";
    case exchange_type::modulus_hash: return "x-modulus-hash";
    case exchange_type::random: return "x-random";
    case exchange_type::local_random: return "x-local-random";
    case exchange_type::recent_history: return "x-recent-history";
    case exchange_type::delayed: return delayed_exchange_type;
    case exchange_type::deduplicating: return deduplication_exchange_type;
    case exchange_type::federation_upstream: return "x-federation-upstream";
    case exchange_type::partitioned: return "x-partitioned";
  }
  return "unknown";
}

std::optional<exchange_type> exchange_type_of(std::string_view name) noexcept {
  for (const auto type : exchange_types) {
    if (to_string(type) == name) return type;
  }
  return std::nullopt;
}

}  // namespace posthorn
