// A fuzzer states its invariants with these functions.
#pragma once

#include "base/result.hpp"

#include <cstddef>
#include <cstdio>
#include <cstdlib>
#include <span>
#include <string_view>

namespace posthorn::fuzz {

// Aborts unless the invariant holds, so that libFuzzer saves the input.
inline void require(bool holds, const char* invariant) {
  if (holds) return;
  std::fprintf(stderr, "broken: %s\n", invariant);
  std::abort();
}

// Returns true if a parser has accepted its input. An error must have a text.
template <class T>
bool is_accepted(const result<T>& parsed) {
  require(parsed || !parsed.error().text.empty(), "an error says why");
  return parsed.has_value();
}

inline std::span<const std::byte> bytes_of(std::string_view text) { return std::as_bytes(std::span{text}); }

inline std::string_view chars_of(std::span<const std::byte> bytes) {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

}  // namespace posthorn::fuzz
