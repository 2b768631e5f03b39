// Keeps the text of an exception from callers who may only write, because it may contain passwords and other users' data.
//
// Between actors, an error reply has the whole text, and a `requests::exception_mark`. Before it leaves for a client, the
// text moves into the envelope's native metadata, which no protocol sends. The code that knows the receiving user puts it back.
//
// Threads   any.
#pragma once

#include "broker/interfaces/requests.hpp"
#include "mailbox/message/envelope.hpp"

#include <string_view>

namespace posthorn {

struct node_context;
struct user;
class vhost_permissions;

// Any caller may see this text.
inline constexpr std::string_view hidden_failure = "the call has failed";

// Returns the start of a reason, without causes, stack trace, and failures of compensations and clean-up code.
[[nodiscard]] std::string_view without_details(std::string_view reason);
[[nodiscard]] bool quotes_exception(const envelope& reply);

// Returns the reply of `actor` in a form that any caller may see. That is the reply itself unless it quotes an exception.
[[nodiscard]] envelope_ptr hide_failure(envelope_ptr reply, std::string_view actor);
[[nodiscard]] inline bool has_hidden_failure(const envelope& message) noexcept {
  const auto native = message.native();
  // No user text begins like this: see mailbox/message/calling_user.hpp.
  return native.size() > 2 && message.origin() == message_origin::amqp091 && native[0] == std::byte{'{'} &&
         native[1] == std::byte{'!'};
}

// Returns the message as it is sent to a user, who is null if it was deleted. An administrator gets the whole text, and so
// does a user who may read the actor or its dead letters. Any other gets an id, which this logs with the text.
[[nodiscard]] envelope_ptr show_failure(const node_context& node, envelope_ptr message, const user* who,
                                        const vhost_permissions& may);

}  // namespace posthorn
