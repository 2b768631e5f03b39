// A short hash for names that gateways derive. Such names are stored, so it must stay the same in every release.
//
// Threads   a pure function.
#pragma once

#include "base/base64.hpp"
#include "mailbox/message/field_table.hpp"

#define XXH_INLINE_ALL
#include <xxhash.h>

namespace posthorn::gateway {

// Returns 22 characters that are safe in names, URLs and selectors.
[[nodiscard]] inline std::string name_digest(std::string_view text) {
  const auto hash = XXH3_128bits(text.data(), text.size());
  std::string raw;
  big_endian::append<std::uint64_t>(raw, hash.high64);
  big_endian::append<std::uint64_t>(raw, hash.low64);
  return base64_of(raw, base64_form::url_safe);
}

}  // namespace posthorn::gateway
