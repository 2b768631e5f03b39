// The names of the queues of persistent MQTT sessions. They are ordinary quorum queues, but belong to their sessions.
#pragma once

#include <string_view>

namespace posthorn {

inline constexpr std::string_view session_queue_prefix = "mqtt-subscription-";

// A subscription of QoS 0 has a name for its permissions too, but no queue.
[[nodiscard]] constexpr bool is_queue_of_stored_session(std::string_view name) noexcept {
  return name.starts_with(session_queue_prefix) && name.ends_with("qos1");
}

}  // namespace posthorn
