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

// The handler of a signal or an update, as `read_by` says. Without that, it is the handler of the start.
[[nodiscard]] actor_kind::handler value_handler(std::shared_ptr<const workflow_definition> workflow,
                                                std::optional<step_kind> read_by, capnp::StructSchema schema);
// A query that replies with what the run has reported last.
[[nodiscard]] actor_kind::handler progress_handler(capnp::StructSchema progress);

}  // namespace posthorn::workflows
