// A special `modification::due` says that a rejected message is a dead letter, even if its queue has no dead-letter exchange.
// It is stored while the letter waits, so that the message is still one after a restart. A transaction sets it, and so does a
// consumer whose rejection does not ask for erasure.
#pragma once

#include <cstdint>

namespace posthorn {

inline constexpr std::int64_t rejected_mark = std::int64_t{1} << 62U;

// A replica adds its clock's offset to all stored times.
[[nodiscard]] constexpr bool is_rejected_mark(std::int64_t due) noexcept { return due >= rejected_mark / 2; }

}  // namespace posthorn
