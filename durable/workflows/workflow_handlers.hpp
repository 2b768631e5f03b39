// Makes a kind of durable actors run a workflow.
//
// Threads   any, before the kind is added.
#pragma once

#include "durable/kinds/actor_kind.hpp"
#include "durable/workflows/run_turn.hpp"

#include <capnp/schema.h>

#include <memory>

namespace posthorn::workflows {

[[nodiscard]] capnp::StructSchema run_schema();
// Adds the handlers for replies and for the operator's messages, and the index of states.
void add_run_handlers(actor_kind& kind, const std::shared_ptr<const workflow_definition>& workflow);

// Runs the turn of one of these messages, except for the query. Returns false for any other type.
bool take_run_command(raw_turn& turn, const workflow_definition& workflow, std::string_view type,
                      std::span<const std::byte> body, run_host* host = nullptr);
[[nodiscard]] actor_kind::handler start_handler(std::shared_ptr<const workflow_definition> workflow,
                                                capnp::StructSchema input);
[[nodiscard]] actor_kind::handler signal_handler(std::shared_ptr<const workflow_definition> workflow,
                                                 capnp::StructSchema signal);
[[nodiscard]] actor_kind::handler update_handler(std::shared_ptr<const workflow_definition> workflow,
                                                 capnp::StructSchema update);
// A query that replies with what the run has reported last.
[[nodiscard]] actor_kind::handler progress_handler(capnp::StructSchema progress);

}  // namespace posthorn::workflows
