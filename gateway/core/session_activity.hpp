// The part of a broker session that an idle client does not need. Only the session's source files include this.
#pragma once

#include "gateway/core/connection.hpp"
#include "gateway/core/withheld_deliveries.hpp"

#include <array>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

namespace posthorn::gateway {

// Tokens from here on are the session's own.
inline constexpr request_token session_token_min = request_token{1} << 61U;

struct found_holder {
  session_channel* channel = nullptr;  // null if the holder or its channel is gone
  std::uint32_t index = 0;

  explicit operator bool() const noexcept { return channel != nullptr; }
  channel_holder& operator*() const noexcept { return channel->holders[index]; }
  channel_holder* operator->() const noexcept { return &channel->holders[index]; }
};

[[nodiscard]] inline found_holder find_holder(const queue_traffic& traffic, consumer_id id) {
  const auto* at = traffic.find(id);
  return at == nullptr ? found_holder{} : found_holder{static_cast<session_channel*>(at->channel), at->index};
}

struct broker_session::activity {
  activity(connection& of, const client_identity& client)
      : traffic{of.id(), {}, client.node.context().publishes}, path{client, publisher_kind::connection} {}

  queue_traffic traffic;
  publish_path path;
  withheld_deliveries withheld;
  std::vector<session_channel*> channels;  // that are open
  std::unique_ptr<session_channel> own_channel;
  std::uint64_t routed = 0;     // messages that missed the route cache
  bool has_unreported = false;  // A publish was settled at once, because it had no queue.

  std::unordered_map<request_token, reply_handler> handlers;
  request_token last_token = session_token_min;

  // while publishes have to wait
  bool in_line = false;                         // among those who wait for room in the node
  const publish_budget* has_room_in = nullptr;  // after it has waited there
  std::string alarm;  // Unless this is empty, the next publish blocks the input [amqp 75].
  bool alarm_blocks = false;
  bool alarm_defers = false;  // The protocol keeps publishes for the end of the alarm, and reads on.
  bool is_told_blocked = false;
  std::optional<quota_wait> quota;
  quota_turn quota_slot;
  bool awaits_grantable = false;  // `grantable` has returned 0.

  std::vector<consumer_id> scheduled_grants;

  std::size_t transactions_size = 0;  // bytes that all transactions hold
  std::vector<std::shared_ptr<running_commit>> commits;
  bool is_age_check_due = false;
  std::array<caf::telemetry::int_counter*, 3>
      outcome_counts{};  // The first commit that needs them sets them.
};

}  // namespace posthorn::gateway
