// Appends text to the reason of a failure, whose stack trace has to stay at the end.
#pragma once

#include "base/stack_trace.hpp"

#include <string>
#include <string_view>

namespace posthorn {

// If both have a stack trace, that of `more` stays.
[[nodiscard]] inline std::string joined_reason(std::string_view reason, std::string_view more) {
  auto out = without_stack(reason);
  const auto stack = reason.substr(out.size());
  out += more;
  if (more.find(frame_prefix) == std::string_view::npos) out += stack;
  return out;
}

}  // namespace posthorn
