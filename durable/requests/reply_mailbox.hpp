// The mailbox "clients/…" of a caller that waits for replies outside of the actors. It is not stored.
#pragma once

#include "mailbox/message/envelope.hpp"

#include <functional>
#include <string>

namespace posthorn {

struct node_context;

// `take` runs on any thread, such as the committer's, and on several at once. It must not block.
void open_reply_mailbox(node_context& node, const std::string& name,
                        const std::function<void(const envelope_ptr&)>& take);
// Replies that are under way may still reach `take`.
void close_reply_mailbox(node_context& node, const std::string& name);

}  // namespace posthorn
