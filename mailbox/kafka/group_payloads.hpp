// Reads the subscriptions and assignments that the members of a group of the type "consumer" send each other.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::kafka {

inline constexpr std::string_view consumer_protocol_type = "consumer";

struct assigned_topic {
  std::string topic{};
  std::vector<std::int32_t> partitions{};

  friend bool operator==(const assigned_topic&, const assigned_topic&) = default;
};

// Returns views into `metadata`, sorted and without repeats, or nullopt if it is malformed.
[[nodiscard]] std::optional<std::vector<std::string_view>> subscribed_topics(std::string_view metadata);
// Returns nullopt if the assignment is malformed. An empty one assigns nothing.
[[nodiscard]] std::optional<std::vector<assigned_topic>> assigned_topics(std::string_view assignment);

}  // namespace posthorn::kafka
