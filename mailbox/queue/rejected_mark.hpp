// A rejected message stays in its mailbox while its dead letter waits. If a transaction has rejected it, a special
// `modification::due` is stored with it, so that it is still a dead letter after a restart.
#pragma once

#include <cstdint>

namespace posthorn {

inline constexpr std::int64_t rejected_mark = std::int64_t{1} << 62U;

// A replica adds its clock's offset to all stored times.
[[nodiscard]] constexpr bool is_rejected_mark(std::int64_t due) noexcept { return due >= rejected_mark / 2; }

}  // namespace posthorn
