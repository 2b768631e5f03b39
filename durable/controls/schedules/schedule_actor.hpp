// The actor of one schedule, "posthorn.schedule/NAME".
//
// Receives  its definition, its own reminder, the replies of its targets, and the two requests below.
// Sends     `requests::start_type` to a run, and `join_type` once that has started; or the schedule's message to an actor.
#pragma once

#include "durable/controls/core/builtin_feature.hpp"

namespace posthorn::scheduling {

// The first is a query for the status, with {"recent": COUNT}. The second fires at once.
inline constexpr std::string_view status_type = "status", run_now_type = "run";
// A schedule with a problem has this word as its value in the index of the same name.
inline constexpr std::string_view failing_index = "failing";

void add_schedule_handlers(actor_kind& kind);
void on_schedule_definition(raw_turn& turn, const builtin_definition* next);

}  // namespace posthorn::scheduling
