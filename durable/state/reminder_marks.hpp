// Tells the message of a current reminder from that of one which a later turn has replaced or cancelled.
//
// A reminder that is due leaves the list of timers, and its message waits in the mailbox. So the message has a header
// with a random *mark*, and the actor has an entry with the mark of each reminder that is set.
//
// Threads   the actor's.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include "durable/state/actor_entries.hpp"

namespace posthorn::reminder_marks {

// The key of an entry is this byte and the reminder's name.
inline constexpr char entry_tag = 't';

// The timeout of a C++ actor's `ask` has a type of the program, so this header tells it from the reply.
inline constexpr std::string_view ask_timeout_header = "x-ask-timeout";

// The message of a volatile timer is in no mailbox. To become a dead letter, it enters its actor's mailbox with this
// prefix and the reason in place of a mark.
inline constexpr std::string_view given_up_prefix = "given-up:";

// The stored message of a periodic reminder has the sequence of its last copy in the mailbox.
inline constexpr std::string_view previous_header = "x-reminder-previous";

// Returns the value of the header for the reminder's message.
[[nodiscard]] std::string set(actor_entries& entries, std::string_view name, std::uint64_t mark,
                              bool repeats);
void cancel(actor_entries& entries, std::string_view name);
[[nodiscard]] bool is_current(const actor_entries& entries, std::string_view header);
// Follows the turn of the reminder's message.
void on_handled(actor_entries& entries, std::string_view header);

}  // namespace posthorn::reminder_marks
