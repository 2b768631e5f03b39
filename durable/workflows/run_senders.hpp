// Says who has sent a message to a run. The text is stored. The code sees only a user, because a client can claim to be an
// actor.
//
// Threads   the handler's.
#pragma once

#include "durable/workflows/step.hpp"

#include <string>
#include <string_view>

namespace posthorn {
class raw_turn;
}

namespace posthorn::workflows {

// A sender is one of these letters and a name. The name of a client is that of its user, or empty.
inline constexpr char actor_sender = 'a', exchange_sender = 'x', client_sender = 'c';
// This letter is followed by a user text (mailbox/message/calling_user.hpp).
inline constexpr char user_sender = 'u';

[[nodiscard]] std::string sender_of_message(const raw_turn& turn);
// Returns the user text, which is empty if the sender is no user.
[[nodiscard]] inline std::string_view user_in_sender(std::string_view sender) noexcept {
  return sender.starts_with(user_sender) ? sender.substr(1) : std::string_view{};
}
[[nodiscard]] inline std::string sender_of_user(std::string_view user_text) {
  return user_text.empty() ? std::string{} : user_sender + std::string{user_text};
}
// These two get and set the user text of a `begun` entry, and of the end of a signal or an update.
[[nodiscard]] inline std::string_view user_of_entry(const history_entry& entry) noexcept {
  if (entry.what == history_entry::event::begun) return user_in_sender(entry.spec.receiver);
  return entry.outcome.result ? user_in_sender(entry.outcome.result->sender) : std::string_view{};
}
inline void set_user_of_entry(history_entry& entry, std::string_view user_text) {
  if (user_text.empty()) return;
  if (entry.what == history_entry::event::begun) entry.spec.receiver = sender_of_user(user_text);
  if (!entry.outcome.result) return;
  auto copy = std::make_shared<value>(*entry.outcome.result);
  copy->sender = sender_of_user(user_text);
  entry.outcome.result = std::move(copy);
}

}  // namespace posthorn::workflows
