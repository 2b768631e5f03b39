// Finds what cannot be meant in the rules of a supervisor, before anything starts by them.
#pragma once

#include "actors/supervisor_rules.hpp"

#include <chrono>
#include <string>
#include <string_view>

namespace posthorn {

// Each returns an empty text when the rules can be followed. Otherwise the text says what is wrong and what to do.
[[nodiscard]] std::string wrong_with(const child_spec& spec, strategy how, auto_shutdown shutdown_when);
// `what` names the limit in the text.
[[nodiscard]] std::string wrong_with(const restart_intensity& limit, std::string_view what);

// For the text of a message: "250 ms".
[[nodiscard]] inline std::string in_ms(std::chrono::milliseconds t) {
  return std::to_string(t.count()) + " ms";
}

}  // namespace posthorn
