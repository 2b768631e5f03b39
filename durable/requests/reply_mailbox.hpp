// The mailbox "clients/…" of a caller that waits for replies outside of the actors. It is not stored.
#pragma once

#include "mailbox/message/envelope.hpp"

#include <cstdint>
#include <functional>
#include <string>

namespace posthorn {

struct node_context;

enum class reply_thread : std::uint8_t {
  any,      // such as the committer's, and several at once
  mailbox,  // The actor of the mailbox takes one reply at a time.
};

// `take` must not block.
void open_reply_mailbox(node_context& node, const std::string& name, reply_thread where,
                        const std::function<void(const envelope_ptr&)>& take);
// Replies that are under way may still reach `take`.
void close_reply_mailbox(node_context& node, const std::string& name);

}  // namespace posthorn
