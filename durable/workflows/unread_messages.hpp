// Dead-letters the signals that the code of a run will not read, and the updates for which no caller waits. They leave the
// run in the same commit that puts them back into its mailbox: see durable/turns/unread_mark.hpp.
//
// Threads   the handler's.
#pragma once

#include "durable/workflows/run_history.hpp"

#include <cstddef>
#include <cstdint>

namespace posthorn::workflows {

// Returns true if an ended run keeps such messages, because a retry may still read them.
[[nodiscard]] bool keeps_unread_messages(const raw_turn& turn, const run_record& run);
// Takes up to `count_max` from each inbox, and returns their number. It does not save the history.
std::size_t dead_letter_unread(raw_turn& turn, run_history& history, std::size_t count_max = SIZE_MAX);
// Does nothing unless the note of this new entry says that the code cannot read a signal.
void dead_letter_if_skipped(raw_turn& turn, const run_history& history, const history_entry& entry);

}  // namespace posthorn::workflows
