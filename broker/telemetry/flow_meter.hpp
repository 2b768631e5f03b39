// Counts the messages on each edge of the flow map: from a client to an exchange, from an exchange to a queue, and so on.
//
// The meter is off until `read` is called, and turns itself off `lease` milliseconds after the last call. While it is
// off, a message costs its sender one relaxed load.
//
// Threads   the meter: any. A batch: its owner's.
// Limits    `edges_max` edges; messages on further edges are not counted, and the reading says so.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

namespace posthorn {

class flow_meter;
struct queue_port;

// Nodes exchange lists in this order, so a new role goes to the end.
enum class flow_role : std::uint8_t {
  publisher,
  actor,
  exchange,
  queue,
  consumer,
  topic,
  consumer_group,
  worker
};

// One end of an edge. A client is named by its connection name or its user, and an actor by its kind.
struct flow_end {
  flow_role role = flow_role::queue;
  std::string name;

  // The name of the publisher or consumer that stands for the node's own program.
  static constexpr const char* program = "(program)";
  [[nodiscard]] static flow_end of_mailbox(std::string_view mailbox, bool is_actor);

  friend bool operator==(const flow_end&, const flow_end&) = default;
};

struct flow_edge {
  std::string vhost;
  flow_end from, to;

  friend bool operator==(const flow_edge&, const flow_edge&) = default;
};

// Collects counts, so that the meter is locked once for all of them, and only after the messages were really sent.
class flow_batch {
public:
  void add(flow_meter& meter, flow_edge edge, std::uint64_t count = 1);
  // Counts one message from `from` through the exchange, and its copies. The map shows neither the default exchange,
  // so that its copies come from `from` itself, nor the mailboxes of exchanges and of clients.
  void add_route(flow_meter& meter, const std::string& vhost, flow_end from, std::string_view exchange,
                 const std::vector<std::shared_ptr<queue_port>>& targets);
  void append(flow_batch&& later);
  // Passes the counts to the meter, and empties the batch.
  void commit() {
    if (meter_ != nullptr) [[unlikely]]
      commit_counts();
  }

private:
  void commit_counts();

  flow_meter* meter_ = nullptr;  // null while the batch is empty
  std::vector<std::pair<flow_edge, std::uint64_t>> counts_;
};

class flow_meter {
public:
  static constexpr std::size_t edges_max = 50'000;
  static constexpr std::int64_t lease = 20'000;

  struct reading {
    std::vector<std::pair<flow_edge, double>> rates;  // messages per second
    bool is_starting = false;                         // the meter was off until now
    bool is_incomplete = false;                       // there were more than `edges_max` edges
  };

  [[nodiscard]] bool is_on() const noexcept { return is_on_.load(std::memory_order_relaxed); }

  // Times are in milliseconds of a monotonic clock; without one, the meter uses the steady clock.
  void count(std::vector<std::pair<flow_edge, std::uint64_t>> counts, std::int64_t now = steady_now());
  // Returns moving averages over about five seconds. An edge is dropped when its rate has decayed to nearly 0.
  [[nodiscard]] reading read(std::int64_t now = steady_now());

private:
  struct edge_hash {
    std::size_t operator()(const flow_edge& edge) const noexcept;
  };
  struct tally {
    std::uint64_t recent = 0;  // since the last reading
    double weighted = 0;       // before it; older messages weigh less
  };

  static std::int64_t steady_now();

  // Every publish reads this flag, so it does not share a cache line with the fields that are written.
  alignas(64) std::atomic<bool> is_on_{false};
  alignas(64) std::mutex mutex_;  // guards the following fields
  std::unordered_map<flow_edge, tally, edge_hash> edges_;
  std::int64_t read_at_ = 0;
  double weighted_seconds_ = 0;  // the time in which `weighted` was counted, with the same weights
  bool has_overflowed_ = false;
};

}  // namespace posthorn
