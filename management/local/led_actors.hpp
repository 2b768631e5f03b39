// Lists and counts the durable actors that this node leads, so that the parts of all nodes add up to the
// cluster's. A standalone node leads all of its actors.
//
// Threads   these read the store at length, so they run in background jobs, several at a time.
#pragma once

#include "broker/node_context.hpp"
#include "management/views/durable_view.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

namespace posthorn {

// A list contains the node's internal actors only if its prefix names their kind.
[[nodiscard]] bool is_listed_actor(std::string_view name, std::string_view prefix);
// Includes the actors of the Raft groups that this node only follows.
[[nodiscard]] result<std::vector<std::string>> listed_actor_names(const node_context& node,
                                                                  actor_selection which);
[[nodiscard]] result<std::vector<std::string>> led_actor_names(const node_context& node,
                                                               const actor_selection& which);

// A count is reused for at least a millisecond per actor in it, so that counting takes a small share of a CPU core.
class led_actor_counts {
public:
  // Counting stops at this many actors of one kind, and at this many runs of a kind in one state.
  static constexpr std::size_t actors_max = 100'000, runs_max = 10'000;

  // Leaves out the groups that this node does not lead.
  [[nodiscard]] std::vector<http::shard_load> of_shards(const node_context& node,
                                                        const std::vector<std::uint64_t>& groups);
  [[nodiscard]] std::vector<http::workflow_summary> of_workflows(const node_context& node);

private:
  struct census {
    std::vector<group_id> led;
    std::map<group_id, std::uint64_t> by_group{};
    http::actor_count all{};
    std::chrono::steady_clock::time_point valid_until{};
  };

  // Counts all actors of the kind if `state` is empty.
  [[nodiscard]] census count(const node_context& node, const std::string& kind, const std::string& state);

  std::mutex mutex_;                                             // guards what follows
  std::map<std::pair<std::string, std::string>, census> known_;  // by kind and state
};

}  // namespace posthorn
