// An operator's command to forget durable actors that run on this node.
//
// Threads   blocks until the change is durable, so never an actor's or the cluster's.
#pragma once

#include "base/result.hpp"

#include <cstddef>
#include <string>
#include <vector>

namespace posthorn {

struct node_context;

inline constexpr std::size_t forgotten_at_once_max = 1000;

// Returns the names of those that existed. After an error, some may be forgotten. It is `unreachable` if this
// node does not lead all of their groups.
[[nodiscard]] result<std::vector<std::string>> forget_actors(const node_context& node,
                                                             const std::vector<std::string>& names);

}  // namespace posthorn
