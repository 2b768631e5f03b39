// Turns a stored state into the current one, when its actor wakes.
//
// Threads   the actor's.
// Errors    their text says why the actor cannot take messages, and what to do.
#pragma once

#include "durable/kinds/actor_kind.hpp"
#include "persist/tables/actor_records.hpp"

namespace posthorn {

struct node_context;

// Converts the state to this program's version of the kind. Its `schema_version` grows with each step.
[[nodiscard]] result<void> migrate_state(const actor_kind& kind, const std::string& name,
                                         actor_state& stored);
// Applies the events that came after the state was written, and returns the number of the last one.
[[nodiscard]] result<std::uint64_t> replay_events(const node_context& node, const actor_kind& kind,
                                                  const std::string& name, actor_state& stored);
// Applies these events, which must follow `stored.last_event`.
[[nodiscard]] result<void> apply_events(const actor_kind& kind, const std::string& name, actor_state& stored,
                                        std::span<const actor_event> events);

[[nodiscard]] std::vector<std::byte> flat_bytes(capnp::MessageBuilder& message);

}  // namespace posthorn
