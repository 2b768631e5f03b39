// The events of a durable actor, which `turn.record` wrote, in order. docs/internals/store.md has how an event stands on disk.
//
// Threads   any; what is read is what was durable at that moment.
#pragma once

#include "base/result.hpp"
#include "durable/state/history_event.hpp"
#include "persist/tables/actor_records.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

struct actor_kind;
struct node_context;

// Up to `count_max` events of an actor ("kind/id"), from the number `from` on, whether it is awake or not. Events that a
// snapshot has made needless are gone, unless its kind keeps them. `refused`: this cannot be the name of an actor;
// `corrupted`: the store is damaged there.
[[nodiscard]] result<std::vector<history_event>> history_of(const node_context& node, std::string_view name,
                                                            std::uint64_t from = 1,
                                                            std::size_t count_max = 1000);

// Gives the number of the actor's newest event. The caller knows that it is `known` at least.
[[nodiscard]] result<std::uint64_t> last_event_of(const node_context& node, std::string_view name,
                                                  std::uint64_t known);

// Applies the events that came since the state was written, for somebody who looks at it: up to 10,000 of them, and none if the
// kind would have to migrate it or cannot apply one. `last_event` of the answer says how far it has come.
[[nodiscard]] actor_state with_later_events(const node_context& node, const actor_kind& kind,
                                            actor_state stored, std::size_t applied_max = 10'000);
// The same with all events, if this program has the actor's kind.
[[nodiscard]] actor_state with_all_events(const node_context& node, actor_state stored);

// As the store has it. `type` as in `history_event`.
[[nodiscard]] std::vector<std::byte> encode_event(std::string_view type, std::span<const std::byte> body);
[[nodiscard]] result<history_event> decode_event(const actor_event& stored);

}  // namespace posthorn
