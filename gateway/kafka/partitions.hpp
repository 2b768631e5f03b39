// Finds the partitions that a request names, and calls them on this node or on their leader.
//
// Threads   the call's.
#pragma once

#include "broker/kafka/partition_calls.hpp"
#include "gateway/kafka/call.hpp"

#include <map>
#include <set>

namespace posthorn::kafka {

struct found_partition {
  queue_ptr stream{};  // null if there is an error
  error_code error = error_code::none;
};

// Without `needed`, any permission on the topic is enough.
[[nodiscard]] found_partition access_partition(call& c, std::string_view topic, std::int32_t index,
                                               std::optional<permission> needed);

template <class Topic>
void remove_repeated_partitions(std::vector<Topic>& topics) {
  std::map<std::string_view, std::set<std::int32_t>> seen;
  for (auto& topic : topics) {
    auto& known = seen[topic.name];
    std::erase_if(topic.partitions, [&known](std::int32_t index) { return !known.insert(index).second; });
  }
}

// Like `call_partition`, but on the given node.
void ask_partition_at(call& c, node_number node, const queue_definition& partition, partition_request request,
                      std::function<void(partition_answer)> then);
// Forwards the request only if clients are told that this node serves the partition.
void ask_partition(call& c, const queue_definition& partition, partition_request request,
                   std::function<void(partition_answer)> then);

// Returns a default if the client gave no timeout.
[[nodiscard]] inline std::chrono::milliseconds request_timeout(std::int32_t milliseconds = 0) {
  return std::chrono::milliseconds{milliseconds > 0 ? milliseconds : 20'000};
}

}  // namespace posthorn::kafka
