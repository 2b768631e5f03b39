// The quorum queues of MQTT's shared subscriptions. The last member deletes such a queue while another may be
// joining, and the queue decides which of them was first: unlike other quorum queues it supports `if_unused`, and it
// rejects consumers while its deletion is pending. So do the queues of AMQP 1.0's durable and shared subscriptions,
// and the durable ones also support exclusive consumers.
#pragma once

#include <string_view>

namespace posthorn {

inline constexpr std::string_view share_queue_prefix = "mqtt-share-";
inline constexpr std::string_view durable_subscription_prefix = "amqp10-durable-";
inline constexpr std::string_view shared_subscription_prefix = "amqp10-shared-";

[[nodiscard]] constexpr bool is_share_queue(std::string_view name) noexcept {
  return name.starts_with(share_queue_prefix);
}

[[nodiscard]] constexpr bool is_subscription_queue(std::string_view name) noexcept {
  return is_share_queue(name) || name.starts_with(durable_subscription_prefix) ||
         name.starts_with(shared_subscription_prefix);
}

}  // namespace posthorn
