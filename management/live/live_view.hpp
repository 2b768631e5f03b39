// The interface through which `/live` monitors a node: its health, its actor tree, and the failures in it.
// All of it is read from data that the node keeps anyway.
//
// Threads   plain values; the interface is called on the HTTP server's threads, and waits for no actor.
#pragma once

#include "base/result.hpp"
#include "broker/interfaces/turn_totals.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::http {

// Stats of the node. Message counters count from its start.
struct live_health {
  std::uint64_t published = 0, confirmed = 0, delivered = 0, acknowledged = 0;
  std::uint64_t ready = 0;                     // messages that wait now
  std::uint64_t queues = 0;                    // in all virtual hosts
  std::uint64_t syncs = 0;                     // of the store
  double sync_time_us = 0;                     // the total time of those syncs
  std::uint64_t memory = 0, memory_limit = 0;  // bytes; the limit is 0 if there is none
  std::uint64_t disk_free = 0;                 // bytes
  turn_totals durable{};
};

// One of the children of a supervisor.
struct live_child {
  std::uint32_t slot = 0;      // its number among its siblings
  std::uint8_t state = 0;      // in the order of `child_state`
  bool is_supervisor = false;  // it is a group of its own
  std::uint32_t restarts = 0;  // after failures
  std::int64_t failed_at = 0;  // milliseconds since 1970; 0: never
  std::uint64_t waiting = 0;   // messages
  std::uint64_t handled = 0;   // messages since the start
  // The name in the child's path. It is set for supervisors, for actors that are down, and in small groups.
  std::string name{};
  bool is_outbox = false;  // it sends to the queue with its name, which is on another node
};

struct live_group {
  std::string path;
  std::string strategy;
  std::uint32_t restarts_left = 0, restarts_of = 0;
  std::chrono::milliseconds period{0};
  std::size_t slots = 0;     // the highest occupied slot plus one
  std::size_t children = 0;  // now
};

// An actor that is down or makes no progress.
struct live_failure {
  std::string path, kind, reason;  // `kind`: how it failed, "exception"
  std::uint32_t slot = 0;
  std::string state;
  std::uint32_t reason_id = 0;  // equal for reasons that differ only in digits and quoted words
  std::uint64_t count = 1;      // restarts so far, or failed tries
  std::int64_t first_at = 0;    // milliseconds since 1970
  std::int64_t last_at = 0;
  std::int64_t next_try_at = 0;  // 0 if there is no retry, or its time is unknown
  std::uint32_t restarts_left = 0;
};

// The partitions of a Kafka topic that one node leads.
struct live_topic {
  std::string vhost{}, name{};
  std::vector<std::string> partitions{};  // the paths of their actors
  std::uint64_t records = 0;              // the sum of their end offsets
  std::uint64_t lag = 0;                  // the sum of the lags of their slowest feeds or AMQP consumers
  bool is_stopped = false;                // One of the actors has failed permanently.
};

class live_view {
public:
  virtual ~live_view() = default;

  // Returns the node's start time in milliseconds since 1970, or 0 while it is starting.
  [[nodiscard]] virtual std::int64_t started_at() const = 0;
  [[nodiscard]] virtual live_health health() const = 0;
  // Returns the supervisor at `path`, and visits its children by slot. If there are up to `named_max`
  // children, not counting outboxes, all of them have names.
  [[nodiscard]] virtual result<live_group> look(
      std::string_view path, std::size_t named_max,
      const std::function<void(const live_child&)>& visit) const = 0;
  // Returns the failure of the actor at this path, or nullopt if it is running or gone.
  [[nodiscard]] virtual std::optional<live_failure> find_failure(std::string_view path) const = 0;
  // Returns the paths of running actors that make no progress, because turns fail or a state cannot be read.
  [[nodiscard]] virtual std::vector<std::string> list_unable() const = 0;
  // A counter that changes whenever the result of `list_unable` does.
  [[nodiscard]] virtual std::uint64_t unable_version() const = 0;
  // Returns the topics of which this node leads a partition, sorted by virtual host and name.
  [[nodiscard]] virtual std::vector<live_topic> list_topics() const { return {}; }
  // Calls `tell` on any thread with the path of each actor that has an event, until the returned value is
  // destroyed.
  [[nodiscard]] virtual std::shared_ptr<void> follow(std::function<void(const std::string& path)> tell) = 0;
};

}  // namespace posthorn::http
