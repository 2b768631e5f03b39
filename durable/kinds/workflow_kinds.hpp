// Tells whether the receiver of a message is a run, which records its senders.
//
// Threads   any.
#pragma once

#include <optional>
#include <string_view>

namespace posthorn {

struct node_context;

// Names the sender of a message to a run, if the message has neither a calling user nor the property `user_id`.
inline constexpr std::string_view sending_user_header = "x-sending-user";

// Returns nullopt if this program lacks the kind. Each thread caches all other answers, so it rarely takes a lock.
[[nodiscard]] std::optional<bool> is_workflow_kind(const node_context& node, std::string_view kind);

}  // namespace posthorn
