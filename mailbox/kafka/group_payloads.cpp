#include "mailbox/kafka/group_payloads.hpp"

#include "mailbox/kafka/group_bytes.hpp"

#include <algorithm>

namespace posthorn::kafka {

// Both payloads begin with a version. Later versions only append fields, which are not needed here.

std::optional<std::vector<std::string_view>> subscribed_topics(std::string_view metadata) {
  group_bytes_reader in{metadata};
  if (in.number<std::int16_t>() < 0) return std::nullopt;
  std::vector<std::string_view> topics;
  for (auto left = in.number<std::uint32_t>(); left > 0 && in.is_good(); --left)
    topics.push_back(in.string<std::uint16_t>());
  if (!in.is_good()) return std::nullopt;
  std::sort(topics.begin(), topics.end());
  topics.erase(std::unique(topics.begin(), topics.end()), topics.end());
  return topics;
}

std::optional<std::vector<assigned_topic>> assigned_topics(std::string_view assignment) {
  std::vector<assigned_topic> topics;
  if (assignment.empty()) return topics;
  group_bytes_reader in{assignment};
  if (in.number<std::int16_t>() < 0) return std::nullopt;
  for (auto left = in.number<std::uint32_t>(); left > 0 && in.is_good(); --left) {
    auto& one = topics.emplace_back();
    one.topic = in.string<std::uint16_t>();
    for (auto count = in.number<std::uint32_t>(); count > 0 && in.is_good(); --count)
      one.partitions.push_back(in.number<std::int32_t>());
  }
  if (!in.is_good()) return std::nullopt;
  return topics;
}

}  // namespace posthorn::kafka
