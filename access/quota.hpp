// The arithmetic of quotas (docs/access.md). A quota is a ceiling for one virtual host, and a share that the others leave to it.
//
//   quota-bytes        its messages may take so much, and the disk keeps room for the part that is unused
//   quota-rate         its clients may publish so many messages a second
//   quota-rate-total   a global parameter: virtual hosts without a rate share what the rates leave of it
//
// Threads   pure functions.
#pragma once

#include "access/limits.hpp"

#include <chrono>
#include <cstdint>
#include <optional>
#include <string_view>

namespace posthorn {

inline constexpr std::string_view total_rate_parameter = "quota-rate-total";

// Keys, properties and the share of a page are counted as so many bytes beside each body.
inline constexpr std::uint64_t quota_message_cost = 256;
// A byte of a quota takes up to so many of the disk, since a page of the store may be half empty.
inline constexpr std::uint64_t quota_disk_factor = 2;

struct quota {
  std::optional<std::uint64_t> size{}, rate{};
};

// A negative number is no quota. One beyond any machine is cut, so that sums do not overflow.
[[nodiscard]] std::optional<std::uint64_t> quota_number(std::optional<std::int64_t> given) noexcept;
[[nodiscard]] quota quota_of(const vhost_limits& limits) noexcept;

// The disk keeps so many bytes for a quota of which `used` are taken.
[[nodiscard]] std::uint64_t room_kept_for(std::uint64_t size, std::uint64_t used) noexcept;

// Publishes take turns at a rate. Whoever was slower may catch up on `rate_burst`, and on no more.
inline constexpr std::chrono::nanoseconds rate_burst = std::chrono::milliseconds{100};
struct rate_turns {
  std::chrono::nanoseconds first, next;  // the first of them may go then; and whoever comes after the last
};
// `next` is that of the turns before. `rate` is above 0.
[[nodiscard]] rate_turns take_turns(std::chrono::nanoseconds next, std::chrono::nanoseconds now,
                                    std::uint64_t rate, std::uint64_t count) noexcept;

}  // namespace posthorn
