// The policies for a start whose id already names a run. See docs/services/workflows.md.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string_view>

namespace posthorn {

// The values are stored.
enum class id_reuse : std::uint8_t {
  join = 1,       // The start gets the result of that run, whatever its input.
  refuse = 2,     // The same if the inputs are equal. Another input is refused.
  start_new = 3,  // A new run replaces one that has ended. Before that, it is like `refuse`.
};

[[nodiscard]] constexpr std::string_view to_string(id_reuse policy) noexcept {
  return policy == id_reuse::join ? "join" : policy == id_reuse::refuse ? "refuse" : "new";
}

[[nodiscard]] constexpr std::optional<id_reuse> parse_id_reuse(std::string_view text) noexcept {
  for (const auto policy : {id_reuse::join, id_reuse::refuse, id_reuse::start_new}) {
    if (text == to_string(policy)) return policy;
  }
  return std::nullopt;
}

}  // namespace posthorn
