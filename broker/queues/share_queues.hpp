// The quorum queues of MQTT's shared subscriptions. The last member deletes such a queue while another may be
// joining, and the queue decides which of them was first: unlike other quorum queues it supports `if_unused`, and it
// rejects consumers while its deletion is pending.
#pragma once

#include <string_view>

namespace posthorn {

inline constexpr std::string_view share_queue_prefix = "mqtt-share-";

[[nodiscard]] constexpr bool is_share_queue(std::string_view name) noexcept {
  return name.starts_with(share_queue_prefix);
}

}  // namespace posthorn
