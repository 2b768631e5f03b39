// One turn of a workflow's run. It passes a message to the run's code, carries out the steps that the code starts, and
// records them. A failed or cancelled run is compensated from its history alone.
//
//   none --start--> running --the code returns--> completed
//                   running --the code fails, or cancel--> compensating --> failed or cancelled
//                   failed --retry--> compensating, for the compensations that have failed --> running
//                   running --cancel--> compensating --> running, for its clean-up code --> compensating --> cancelled
//                   running or ended --reset--> compensating, without compensations --> running
//                   running or compensating --terminate--> terminated
//
// The turn gives its message to one of these parts. Each uses only those in the lines below it.
//
//   run_start, run_commands, run_attempts   a start, an operator's command, the record of a function
//   run_driver                              events go to the code, and its new steps are carried out
//   run_ending                              compensations and the end
//   run_undos, run_rewind, run_callers      early undos; a new history after a retry or a reset; replies
//
// Threads   the handler's.
// Errors    `turn_error` fails the turn, and `run_stopped` keeps its message.
#pragma once

#include "durable/workflows/run_part.hpp"

#include <algorithm>
#include <array>

namespace posthorn::workflows {

inline constexpr std::array run_command_types{
    requests::step_reply_type, requests::cancel_type, requests::terminate_type, requests::skip_type,
    requests::retry_type,      requests::join_type,   requests::start_type,     requests::reset_type};

[[nodiscard]] inline bool is_run_command(std::string_view type) {
  return std::ranges::find(run_command_types, type) != run_command_types.end();
}

// In these two, a host takes the place of the workflow's code.
// Runs the turn of a message with one of `run_command_types`. Returns false for any other type.
bool take_run_command(raw_turn& turn, const workflow_definition& workflow, std::string_view type,
                      std::span<const std::byte> body, run_host* host = nullptr);
// Runs the turn of a signal or an update, as `read_by` says. Without that, the value is the input of a start.
void take_run_value(raw_turn& turn, const workflow_definition& workflow, std::optional<step_kind> read_by,
                    value given, run_host* host = nullptr);

}  // namespace posthorn::workflows
