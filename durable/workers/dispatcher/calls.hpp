// Converts the items with which a client opens a connection and makes calls (docs/internals/worker-protocol.md). The gateway
// and the test server share these functions. They check no permissions.
//
// Threads   pure functions.
// Errors    `invalid_item` if an item is invalid.
#pragma once

#include "durable/controls/core/control_call.hpp"
#include "durable/workers/dispatcher/worker_hub.hpp"
#include "mailbox/message/envelope.hpp"
#include "persist/tables/actor_records.hpp"

namespace posthorn::workers {

// Leaves `user` and `address` empty. The manifest is null if the connection only calls.
[[nodiscard]] worker_info read_hello(const item& hello);
// `worker` is 0 for a connection that only calls.
[[nodiscard]] item welcome_item(std::string_view node, worker_id worker,
                                std::chrono::milliseconds silence_max);
[[nodiscard]] item error_item(std::string_view text, bool may_retry);

enum class call_verb : std::uint8_t { request, send, publish, find, control, watch, read };
enum class call_error : std::uint8_t { invalid, forbidden, not_found, timeout, unavailable, overloaded };

struct call_origin {
  std::string_view account{};                  // scopes idempotency keys and sender names
  std::string_view reply_to{}, correlation{};  // only a request uses these
  std::string_view user_text{};                // see mailbox/message/calling_user.hpp
};

inline constexpr std::size_t find_count_max = 10'000;

[[nodiscard]] call_verb verb_of_call(const item& call);
// Returns the message of a request, a send or a publish.
[[nodiscard]] envelope_ptr envelope_of_call(const item& call, const call_origin& from);
// Returns what a `find` looks for. It has names instead of paths.
[[nodiscard]] actor_selection selection_of_call(const item& call);
[[nodiscard]] control::control_call control_of_call(const item& call, control::caller by);
// Returns a message that asks for the recorded reply to this request, or null if the request has no key.
[[nodiscard]] envelope_ptr poll_for_reply(const envelope& request);

// The replies to a send or publish, to a request, to a `find`, to a control call, and to a call that has failed.
[[nodiscard]] item reply_item(std::int64_t id);
[[nodiscard]] item reply_item(std::int64_t id, const envelope& reply);
[[nodiscard]] item reply_item(std::int64_t id, const result<std::vector<std::string>>& names);
[[nodiscard]] item reply_item(std::int64_t id, const control::call_outcome& how);
[[nodiscard]] item reply_item(std::int64_t id, call_error what, std::string_view text);
// Refuses a send whose key was used for another message.
[[nodiscard]] item conflict_item(std::int64_t id);

}  // namespace posthorn::workers
