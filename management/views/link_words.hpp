// The names of the kinds and states of links, in JSON and in metrics.
//
// Threads   pure functions.
#pragma once

#include "broker/telemetry/link_reports.hpp"

#include <string_view>

namespace posthorn::http {

[[nodiscard]] constexpr std::string_view link_word(link_kind kind) noexcept {
  switch (kind) {
    case link_kind::shovel: return "shovel";
    case link_kind::federated_exchange: return "federated_exchange";
    case link_kind::federated_queue: return "federated_queue";
  }
  return "unknown";
}

[[nodiscard]] constexpr std::string_view link_word(link_state state) noexcept {
  switch (state) {
    case link_state::starting: return "starting";
    case link_state::running: return "running";
    case link_state::blocked: return "blocked";
    case link_state::down: return "down";
  }
  return "unknown";
}

}  // namespace posthorn::http
