// A Kafka topic is a durable exchange of the type x-partitioned, with the streams NAME-0 onwards as its partitions.
// This is what the exchange's arguments say.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

namespace posthorn::kafka {

using topic_id = std::array<std::byte, 16>;

// The partitions of this internal topic are the coordinators of consumer groups.
inline constexpr std::string_view groups_topic = "amq.groups";
inline constexpr std::int32_t coordinator_count = 8;

// The settings that have an effect. Times are in milliseconds, and a negative retention means no limit.
struct topic_settings {
  static constexpr std::int64_t day = 86'400'000;
  // Larger times and sizes count as this one, to which a date can be added without an overflow.
  static constexpr std::int64_t unlimited = std::int64_t{1} << 56U;

  bool deletes = true, compacts = false;  // cleanup.policy
  std::int64_t retention_ms = 7 * day, retention_bytes = -1;
  std::int64_t segment_ms = 7 * day, segment_bytes = std::int64_t{128} << 20U;
  std::int64_t delete_retention_ms = day, min_compaction_lag_ms = 0;
  double min_cleanable_dirty_ratio = 0.5;
  std::int64_t max_message_bytes = 1'048'588;
  bool uses_log_append_time = false;  // message.timestamp.type
  std::int64_t max_compaction_lag_ms = unlimited;
  std::int64_t timestamp_before_max_ms = unlimited, timestamp_after_max_ms = unlimited;
  std::int64_t timestamp_difference_max_ms = unlimited;  // Applies in each direction without its own limit.
};

struct topic_definition {
  topic_id id{};
  std::int32_t partition_count = 1;
  std::int32_t replication_factor = 3;
  topic_settings settings{};
  std::map<std::string, std::string> config{};  // All settings that were given, by Kafka's names.
};

[[nodiscard]] inline std::string partition_name(std::string_view topic, std::int32_t index) {
  return std::string{topic} + "-" + std::to_string(index);
}
[[nodiscard]] inline std::string_view topic_of_partition(std::string_view name) noexcept {
  return name.substr(0, name.rfind('-'));
}

}  // namespace posthorn::kafka
