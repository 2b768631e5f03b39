// A router is an address that forwards each message to one of several durable actors and queues, or to all of
// them.
//
//   node.add(posthorn::router("resizers", posthorn::routing::round_robin)
//                .over({"resizer/1", "resizer/2", "a-queue"}));
//   node.send<Resize>("routers/resizers", …);
//
// Weights are given with the members: `.over({{"resizer/1", 3}, {"resizer/2", 1}})`. With
// `routing::consistent_hash`, the key of a message can be part of its address:
// `posthorn::router_address("resizers", "anna")`. durable/kinds/router.hpp lists the other sources of the
// key.
//
// Ownership   a value, until it is added.
// Threads     any, once it is added.
// Errors      node.add and node.resize_router reject members that do not exist.
#pragma once

#include "posthorn/standard.hpp"

#include "durable/kinds/router_definition.hpp"
#include "posthorn/additions.hpp"

#include <chrono>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

// Returns the address of a router. An address, including any key, may be up to 255 bytes long.
[[nodiscard]] inline std::string router_address(std::string_view name) {
  return "routers/" + std::string{name};
}
// Returns the address of a router together with a key for consistent hashing.
[[nodiscard]] inline std::string router_address(std::string_view name, std::string_view key) {
  return router_address(name) + "/" + std::string{key};
}

class router {
public:
  // `name` must not be empty or contain '/'. `how` is the algorithm that chooses a member for each message.
  router(std::string name, routing how) {
    definition_.name = std::move(name);
    definition_.how = how;
  }
  // Copies instead of moving, so that a named router stays usable after a setter has returned it.
  router(const router&) = default;
  // The same.
  router& operator=(const router&) = default;

  // Sets the members: durable actors ("kind/id") and queues of the vhost "/", which the node must already
  // know. An empty list is allowed, but nothing can be sent to the router then.
  router&& over(std::vector<router_member> members) {
    definition_.members = std::move(members);
    return std::move(*this);
  }
  // Consistent hash: the header whose value is the key. Default: "x-routing-hash".
  router&& key_header(std::string header) {
    definition_.key_header = std::move(header);
    return std::move(*this);
  }
  // For consistent hashing: the number of points on the ring for a member of weight 1. More points spread the
  // keys more evenly. Default: 100.
  router&& virtual_nodes(std::uint32_t count) {
    definition_.virtual_nodes = count;
    return std::move(*this);
  }
  // For least response time: the half-life with which a member's measured latency decays while the member is
  // not chosen. Default: 5 seconds.
  router&& half_life(std::chrono::milliseconds time) {
    definition_.half_life = time;
    return std::move(*this);
  }

  // The definition that `node::add` registers.
  [[nodiscard]] const router_definition& definition() const noexcept { return definition_; }

private:
  router_definition definition_;
};

namespace detail {

inline void add_to(additions& to, const router& which) { to.routers.push_back(which.definition()); }

}  // namespace detail

}  // namespace posthorn
