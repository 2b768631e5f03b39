// Puts the strings of C++ code into items. They need not be UTF-8, which a JSON string must be.
//
// Threads   pure functions.
#pragma once

#include "base/readable_text.hpp"
#include "durable/turns/failures.hpp"
#include "durable/workers/protocol/item.hpp"

namespace posthorn::workers {

// Returns a JSON string, or else {"bytes": BODY}. `fields::text` reads both.
[[nodiscard]] inline boost::json::value text_value(item& in, std::string_view text) {
  if (is_utf8(text)) return boost::json::string(text);
  boost::json::object out;
  out["bytes"] = in.add_body(std::as_bytes(std::span{text}));
  return out;
}

// The reason is shortened, so that the result fits a frame.
[[nodiscard]] inline item result_with_reason(std::string_view verdict, std::string_view why) {
  constexpr std::size_t size_max = std::size_t{64} << 10;
  item out;
  out.head["t"] = "result";
  out.head["verdict"] = verdict;
  out.head["reason"] = utf8_text(cut_between_characters(why, size_max));
  return out;
}

[[nodiscard]] inline item with_retry_delay(item result, const retryable_failure& thrown) {
  if (const auto delay = retryable_failure::delay_of(thrown); delay != 0) result.head["retryAfter"] = delay;
  return result;
}

}  // namespace posthorn::workers
