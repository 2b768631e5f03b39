// Converts between the entries of a run and their items, in a C++ worker. durable/workers/node_side/run_items.hpp is the node's side.
//
// Threads   plain values.
// Errors    `invalid_item`.
#pragma once

#include "durable/workers/protocol/item.hpp"
#include "durable/workflows/run_code.hpp"

namespace posthorn::workers {

// The message of a start has only its type.
[[nodiscard]] workflows::history_entry history_entry_in(const fields& entry);

// Moves the new entries, the notes, the progress and the attributes of the code into a result.
void add_run_changes(workflows::run_code& code, item& to);
// Adds how the code has ended, or that it waits. Throws `run_stopped` if the code has thrown.
void add_run_verdict(workflows::run_code& code, item& to);

}  // namespace posthorn::workers
