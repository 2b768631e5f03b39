// The reason of a failure may end with a stack trace. It is still one line, so that logs and tables can show it:
//
//   TypeError: no such item | at price (shop.ts:12:9) | at add (shop.ts:30:5)
//
// Threads   pure functions.
#pragma once

#include "base/error_info.hpp"
#include "base/readable_text.hpp"

#include <algorithm>
#include <cstddef>
#include <string>
#include <string_view>

namespace posthorn {

// Each frame begins with this.
inline constexpr std::string_view frame_prefix = " | at ";

// Returns the part of a reason that is shown to users who may not read the message.
[[nodiscard]] inline std::string without_stack(std::string_view reason) {
  return std::string{reason.substr(0, reason.find(frame_prefix, size_of_error_info(reason)))};
}

// Shortens a reason to `size_max` bytes. The innermost frames may keep half of them, however long the error is.
// Its code and data stay whole, and do not count.
[[nodiscard]] inline std::string cut_reason(std::string_view whole, std::size_t size_max) {
  const auto reason = whole.substr(size_of_error_info(whole));
  std::string out{whole.substr(0, whole.size() - reason.size())};
  constexpr std::string_view more = " | at ...";
  const auto first = reason.find(frame_prefix);
  if (reason.size() <= size_max || first == std::string_view::npos || size_max < 2 * more.size())
    return out.append(cut_between_characters(reason, size_max));
  const auto stack = reason.substr(first);
  const auto text =
      cut_between_characters(reason.substr(0, first), size_max - std::min(stack.size(), size_max / 2));
  out += text;
  const auto left = size_max - text.size();
  if (stack.size() <= left) return out.append(stack);
  return out.append(stack.substr(0, stack.rfind(frame_prefix, left - more.size()))).append(more);
}

}  // namespace posthorn
