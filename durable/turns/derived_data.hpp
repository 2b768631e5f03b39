// These functions derive an actor's index values, and its message in the change feed, from its new state.
//
// Threads   the actor's.
// Errors    both functions throw `turn_error`, which fails the turn.
#pragma once

#include "durable/state/actor_entries.hpp"
#include "durable/turns/turn.hpp"

namespace posthorn {

class remote_actor;

// Changes only the values that differ. If `remote` is set, a worker has computed them.
void update_indexes(const actor_kind& kind, std::span<const std::byte> state, actor_entries& entries,
                    const remote_actor* remote = nullptr);
// Erases the values of indexes that the kind no longer has.
void erase_former_indexes(const actor_kind& kind, actor_entries& entries);

// `state` is empty for an actor that is being forgotten.
void publish_change(const actor_kind& kind, std::span<const std::byte> state, std::uint64_t version,
                    raw_turn& turn);

// Returns true if the turn's events do not lead to its new state.
[[nodiscard]] bool changed_directly(const actor_kind& kind, raw_turn& turn);

}  // namespace posthorn
