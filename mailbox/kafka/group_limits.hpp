// The limits of consumer groups. Sizes are in bytes, and times in milliseconds.
#pragma once

#include <cstddef>
#include <cstdint>

namespace posthorn::kafka::group_limits {

inline constexpr std::size_t member_count_max = 1000;  // With the ids that were given out and not used yet.
inline constexpr std::size_t protocol_count_max = 16;  // For each member.
inline constexpr std::size_t name_size_max = 1024;     // For a group, an instance, a protocol and its type.
inline constexpr std::size_t offset_metadata_size_max = 4096;
inline constexpr std::size_t members_size_max = std::size_t{8} << 20U;       // For each group.
inline constexpr std::size_t coordinator_size_max = std::size_t{32} << 20U;  // For all members and offsets.

// These two are the defaults of settings.
inline constexpr std::int32_t session_timeout_min = 6000, session_timeout_max = 30 * 60'000;
// An empty group waits this long for further members, so that those that start together need one rebalance.
inline constexpr std::int64_t first_join_delay = 500;
// A full coordinator may drop a group that has had no member and no commit for this long.
inline constexpr std::int64_t abandoned_after = std::int64_t{7} * 86'400'000;
// A group without members and offsets stays this long, so that a client can still describe and delete it.
inline constexpr std::int64_t unused_group_retention = 600'000;

}  // namespace posthorn::kafka::group_limits
