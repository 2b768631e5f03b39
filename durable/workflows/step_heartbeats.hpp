// Stores the last heartbeat of each step in a map of its run. Heartbeats are not part of the history.
//
// Threads   the handler's.
#pragma once

#include "durable/calls/call_heartbeat.hpp"

#include <boost/json/object.hpp>

namespace posthorn::workflows {

struct run_record;

// `id` is the correlation id of a step.
[[nodiscard]] std::optional<call_heartbeat> heartbeat_of(const raw_turn& turn, std::string_view id);
void store_heartbeat(raw_turn& turn, std::string_view id, const call_heartbeat& last);

// Stores the heartbeat that an activity has sent. Returns false for any other message.
[[nodiscard]] bool take_heartbeat(raw_turn& turn, const run_record& run);
// Adds the field "heartbeat" to the steps in the report of a run.
void add_heartbeats(const raw_turn& turn, const run_record& run, boost::json::object& report);

}  // namespace posthorn::workflows
