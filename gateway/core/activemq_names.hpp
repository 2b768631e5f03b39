// ActiveMQ's conventions for the names of topics and queues.
//
// Threads   pure functions.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace posthorn::gateway {

// Returns the binding key for a topic whose last word may be the wildcard '>'.
[[nodiscard]] inline std::string activemq_binding_key(std::string topic) {
  if (topic == ">" || topic.ends_with(".>")) topic.back() = '#';
  return topic;
}

// Returns "VirtualTopic.T" for the queue "Consumer.A.VirtualTopic.T", and nullopt for a name of another form.
[[nodiscard]] inline std::optional<std::string> virtual_topic_of(std::string_view queue) {
  constexpr std::string_view prefix = "Consumer.";
  if (!queue.starts_with(prefix)) return std::nullopt;
  const auto dot = queue.find('.', prefix.size());
  if (dot == prefix.size() || dot == std::string_view::npos) return std::nullopt;
  const auto topic = queue.substr(dot + 1);
  if (!topic.starts_with("VirtualTopic.")) return std::nullopt;
  return std::string{topic};
}

}  // namespace posthorn::gateway
