// The limits of Kafka's transactions at their coordinators. Sizes are in bytes, and times in milliseconds.
#pragma once

#include <cstddef>
#include <cstdint>

namespace posthorn::kafka::transaction_limits {

inline constexpr std::size_t id_size_max = 1024;
inline constexpr std::size_t participant_count_max = 10'000;  // For each transaction.
// These two are for each coordinator.
inline constexpr std::size_t open_count_max = 10'000;
inline constexpr std::size_t coordinator_size_max = std::size_t{32} << 20U;
// This is for each coordinator and participant, so a silent participant delays only its own transactions.
inline constexpr std::size_t steps_in_flight_max = 256;

inline constexpr std::int64_t request_wait_max = 5000;  // Then the client has to repeat its request.
inline constexpr std::int64_t retry_delay_min = 10, retry_delay_max = 500;
inline constexpr std::int64_t idle_id_retention = std::int64_t{7} * 86'400'000;

}  // namespace posthorn::kafka::transaction_limits
