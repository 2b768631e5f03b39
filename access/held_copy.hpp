// A restored copy *holds* its links and schedules until an operator activates it, because the original may still run.
//
// The mark is a global parameter, so it outlives restarts and reaches all members of a cluster. Its value is the date
// of the first start, in milliseconds. Files of definitions do not carry it.
//
// Threads   pure functions.
#pragma once

#include "access/access_registry.hpp"
#include "base/answer_field.hpp"

namespace posthorn {

inline constexpr std::string_view held_copy_parameter = "posthorn-held-copy";
inline constexpr std::string_view held_copy_reason = "this restored copy waits for `posthorn activate`";

[[nodiscard]] inline bool is_mark_of_held_copy(const boost::json::value& global_parameter) {
  return text_at(global_parameter, "name") == held_copy_parameter;
}

// Returns nullopt unless the copy is held.
[[nodiscard]] inline std::optional<std::int64_t> held_since(const access_registry& access) {
  for (const auto& one : access.global_parameters()) {
    if (is_mark_of_held_copy(one)) return static_cast<std::int64_t>(number_at(one, "value"));
  }
  return std::nullopt;
}

// A date holds the copy, and nullopt activates it.
[[nodiscard]] inline put_parameter hold_copy_since(std::optional<std::int64_t> date) {
  put_parameter out{std::nullopt, {}, std::string{held_copy_parameter}, std::nullopt};
  if (date) out.value.emplace(*date);
  return out;
}

}  // namespace posthorn
