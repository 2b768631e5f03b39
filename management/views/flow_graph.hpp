// The flow map as a graph, and the functions that keep it small.
//
// No node sends its whole graph to another. The map of a cluster is made in these steps:
//
//   each node         outline_of(graph)         how many groups there would be, and its largest backlogs
//   the asking node   plan_of(outlines)         how coarsely to group, and which objects to show on their own
//   each node         grouped(graph, plan)
//   the asking node   merged(graphs, plan)      adds them up, and folds the least important boxes into one per role
//
// Threads   plain values and pure functions, except for `flow_sample`.
#pragma once

#include "broker/telemetry/flow_meter.hpp"

#include <array>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::http {

class group_progress;

inline constexpr std::array<std::string_view, 8> flow_role_names = {
    "publisher", "actor", "exchange", "queue", "consumer", "topic", "consumer_group", "worker"};

struct flow_key {
  flow_role role = flow_role::queue;
  std::string vhost{}, name{};
  std::string pattern{};  // empty unless this is a group; "*" is the group of all others

  friend auto operator<=>(const flow_key&, const flow_key&) = default;
};

// An object or a group. As long as all members of a group are the same object, `key` has that object's name too.
struct flow_box {
  flow_key key;
  std::uint64_t count = 0;    // queues, exchanges, kinds or connections; 0 if only an edge mentions it
  std::uint64_t waiting = 0;  // messages, including unacked ones; for a stream, the lag of its slowest reader
  std::uint64_t consumers = 0;                  // of queues; the members of consumer groups
  double growth = 0;                            // of `waiting`, per second
  double failures = 0;                          // failed turns per second
  bool is_activity = false, is_stream = false;  // true of a group if it is true of any member
  bool lacks_worker = false;                    // The current release of the kind's service has no worker.
  std::uint64_t lag_ms = 0;  // the age of the oldest record that a consumer group has not committed
  std::uint64_t processes = 0, processes_down = 0;  // the supervised processes with a worker's name
  std::string service{};                            // of a worker, or of a kind that workers run
  // In a sample, the exchange and the partitions of a topic have the index of the topic's box.
  std::optional<std::size_t> part_of{};
};

struct flow_link {
  std::size_t from = 0, to = 0;  // indexes of boxes
  double rate = 0;               // 0 for a binding or a consumer without traffic
};

struct flow_graph {
  std::vector<flow_box> boxes;
  std::vector<flow_link> links;  // two of them may have the same ends
};

// Restricts the map to the matching objects and their neighbours.
struct flow_filter {
  std::optional<flow_role> role{};
  std::string name{};  // a pattern with '*'; without one, a part of the name

  [[nodiscard]] bool is_set() const noexcept { return role || !name.empty(); }
  [[nodiscard]] bool matches(const flow_key& key) const;
};

// From the finest to the coarsest. "eu.orders.17.dead" is itself, "eu.orders.*.dead", "eu.orders.*", "eu.*" and "*".
enum class flow_level : std::uint8_t { name, numbers, two_words, one_word, all };
[[nodiscard]] std::string flow_pattern_of(std::string_view name, flow_level level);

struct flow_outline {
  struct candidate {
    flow_key key;
    std::uint64_t waiting = 0;
    double rate = 0;
  };
  // The number of patterns by role and level. Counting stops after `flow_groups_max`.
  std::array<std::array<std::size_t, 4>, flow_role_names.size()> patterns{};
  std::vector<candidate> candidates;
};

struct flow_plan {
  flow_filter filter;
  std::array<flow_level, flow_role_names.size()> levels{};
  std::set<flow_key> alone{};
  bool has_all_roles = false;  // see `with_roles`
};

inline constexpr std::size_t flow_groups_max = 100;  // for each role, in the part of one node
inline constexpr std::size_t flow_boxes_max = 12;    // for each role, in the map; twice as many with a filter
inline constexpr std::size_t flow_worst_max = 5;     // this many of the largest backlogs are never grouped
inline constexpr std::uint64_t flow_backlog_min = 10;

// With `has_all_roles`, each topic absorbs its exchange and its partitions. Otherwise the roles after
// `consumer` are left out, as for a request without `?roles=all`.
[[nodiscard]] flow_graph with_roles(const flow_graph& sampled, bool has_all_roles);
[[nodiscard]] flow_outline outline_of(const flow_graph& graph, const flow_filter& filter);
[[nodiscard]] flow_plan plan_of(const std::vector<flow_outline>& outlines, flow_filter filter);
[[nodiscard]] flow_graph grouped(const flow_graph& graph, const flow_plan& plan);
// In the result, a box has either a name or a pattern, and no two links have the same ends.
[[nodiscard]] flow_graph merged(const std::vector<flow_graph>& parts, const flow_plan& plan);

// The graph of one node at one moment. Requests share it.
struct flow_sample {
  flow_graph graph;
  bool is_starting = false, is_incomplete = false;  // as in the reading of the meter
  std::int64_t refresh_ms = 0;                      // a page should wait this long before it asks again
  std::shared_ptr<group_progress> groups;           // All samples of a node share this.

  std::mutex mutex;                            // guards the next field
  std::map<std::string, std::string> answers;  // the bodies of a few responses, by their request
};

}  // namespace posthorn::http
