// The definition of a router and its report, as plain values. durable/kinds/router.hpp says how routers work.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace posthorn {

// The algorithms by which a router chooses a member. `balance_algorithm` in
// mailbox/queue/balance_algorithm.hpp explains them, and says which of them use weights.
enum class routing : std::uint8_t {
  round_robin,
  random,
  weighted_round_robin,
  least_response_time,
  consistent_hash,
  smallest_mailbox,
  broadcast,
};

// A member of a router: a durable actor ("kind/id") or a queue.
struct router_member {
  // A name alone has the weight 1.
  router_member(std::string member, std::uint32_t its_weight = 1)
      : name{std::move(member)}, weight{its_weight} {}
  // The same.
  router_member(const char* member, std::uint32_t its_weight = 1) : name{member}, weight{its_weight} {}

  std::string name;          // an actor ("kind/id") or a queue; the queue wins if both have the name
  std::uint32_t weight = 1;  // with 0 it stays a member, but receives nothing under any algorithm
};

struct router_definition {
  static constexpr std::size_t members_max = 10'000;

  std::string name;  // one part of a path: not empty, without '/'
  routing how = routing::round_robin;
  std::vector<router_member> members{};
  std::string key_header = "x-routing-hash";
  std::uint32_t virtual_nodes = 100;  // consistent hash: ring points for a member of weight 1
  std::chrono::nanoseconds half_life = std::chrono::seconds{5};  // for least response time
};

// The current state of a router.
struct router_report {
  // The current state of one member.
  struct member {
    std::string name;          // as it was added
    std::uint32_t weight = 1;  // 0: it gets nothing
    bool present = true;       // false if its queue was deleted
    std::uint64_t chosen = 0;  // messages routed to it since it joined
  };
  std::string name;             // without "routers/"
  routing how{};                // how it chooses
  std::vector<member> members;  // in the order of their names
};

}  // namespace posthorn
