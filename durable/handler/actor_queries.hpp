// Answers the messages that only read: queries, watches, reads of outputs, and polls for a recorded reply.
//
// Invariant   They are not in the mailbox, need no admission, and change neither the state nor the entries.
// Threads     the actor's.
#pragma once

#include "durable/handler/actor_instance.hpp"

namespace posthorn::handling {

// `message_handler` describes these two.
[[nodiscard]] bool is_query(const actor_instance& actor, const envelope& message);
void answer_query(actor_instance& actor, const envelope_ptr& query, outgoing& sent, std::int64_t now);

}  // namespace posthorn::handling
