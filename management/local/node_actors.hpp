// The tree of this node's actors, as the management API shows it: read from its reports, without waiting for an actor.
//
// Threads   any, several at a time.
#pragma once

#include "actors/supervisor.hpp"
#include "broker/broker.hpp"
#include "management/views/actor_tree_view.hpp"

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

// A path as the tree writes it: "/vhosts/%2f/" → "/vhosts/%2F". `refused` when it cannot be one.
[[nodiscard]] result<std::string> canonical_actor_path(std::string_view path);

// See http::actor_tree_view.
[[nodiscard]] result<std::vector<http::actor_summary>> list_actors(const supervisor& tree,
                                                                   std::string_view path, std::size_t depth,
                                                                   std::size_t children_max,
                                                                   std::size_t count_max);
[[nodiscard]] result<http::actor_summary> show_actor(const supervisor& tree, std::string_view path);
[[nodiscard]] result<std::vector<http::actor_event_summary>> list_actor_events(
    broker& running, const http::event_range& which);

// The number of all actors. Each supervisor tells how many children it has, so that only supervisors are visited. They are
// few, and come first among their siblings.
[[nodiscard]] std::uint64_t count_actors(const supervisor& tree);

}  // namespace posthorn
