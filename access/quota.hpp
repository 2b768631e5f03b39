// The arithmetic of quotas (docs/operating/access.md). A quota is both a limit for one virtual host and a
// reservation that the others cannot use.
//
//   quota-bytes        the maximum size of its messages; disk space is reserved for the unused part
//   quota-rate         the number of messages per second that its clients may publish
//   quota-rate-total   a global parameter: virtual hosts without a rate share the unreserved rest of it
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

// The bytes charged for each message in addition to its body, for keys, properties and page overhead.
inline constexpr std::uint64_t quota_message_cost = 256;
// One byte of a quota uses up to this many bytes of disk, since a page of the store may be half empty.
inline constexpr std::uint64_t quota_disk_factor = 2;

struct quota {
  std::optional<std::uint64_t> size{}, rate{};
};

// Returns nullopt (no quota) for a negative number. An unrealistically large one is clamped, so that sums do
// not overflow.
[[nodiscard]] std::optional<std::uint64_t> quota_number(std::optional<std::int64_t> given) noexcept;
[[nodiscard]] quota quota_of(const vhost_limits& limits) noexcept;

// Returns the disk space to reserve for a quota of `size` bytes, of which `used` are in use.
[[nodiscard]] std::uint64_t room_kept_for(std::uint64_t size, std::uint64_t used) noexcept;

// Publishes get time slots at the quota's rate. A publisher that was slower may catch up by at most
// `rate_burst`.
inline constexpr std::chrono::nanoseconds rate_burst = std::chrono::milliseconds{100};
struct rate_turns {
  std::chrono::nanoseconds first, next;  // earliest times for this batch and for the following one
};
// Reserves slots for `count` publishes. `next` comes from the previous result. `rate` must be above 0.
[[nodiscard]] rate_turns take_turns(std::chrono::nanoseconds next, std::chrono::nanoseconds now,
                                    std::uint64_t rate, std::uint64_t count) noexcept;

}  // namespace posthorn
