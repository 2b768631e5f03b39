// The backlog at the source, and the next step of `finish`.
//
// Threads   pure functions.
#pragma once

#include "cli/migrate/snapshot.hpp"

#include <vector>

namespace posthorn::migration {

// They begin at 0 whenever the link starts on a node.
struct link_counters {
  std::uint64_t forwarded = 0, returned = 0;
};

struct queue_backlog {
  object_name name{};
  bool is_linked = false;
  std::string why_stuck{};  // Why its messages cannot be moved; empty if they can.

  // On the source.
  bool is_counted = false;  // false if the queue did not answer
  std::uint64_t ready = 0, unacked = 0;
  std::uint64_t listed =
      0;  // All messages by the statistics, which lag, but include those that await a retry.
  double publish_rate = 0;
  std::vector<std::string> consumers{};  // USER@HOST

  // On the target.
  std::uint64_t ready_here = 0, consumers_here = 0;
  bool fits = true;  // The ready messages of both sides are within the length limit.
  bool has_shovel = false;
  std::string link_state{}, link_error{};
  std::uint64_t forwarded = 0, pending = 0;
  std::map<std::string, link_counters> links{};  // by id

  [[nodiscard]] std::uint64_t left() const noexcept;
};

struct source_client {
  object_name connection{};
  std::string user{}, label{};  // The label is the client's own name for the connection.
};

struct backlog {
  std::vector<queue_backlog> queues{};
  std::vector<source_client> clients{};
  std::vector<std::string> source_links{};         // its own shovels and upstreams, described
  std::map<object_name, std::uint64_t> delayed{};  // by exchange
  std::size_t own_connection_count = 0;            // of the migration's links, on the source
  bool is_outdated = false;                        // Queues or policies have changed since the last run.
};

[[nodiscard]] backlog backlog_of(const vhost_names& vhosts, const snapshot& source, const snapshot& target);

struct finish_options {
  bool ignores_clients = false, leaves_messages = false;
};

// Each shovel has two connections and up to a prefetch of messages in memory.
inline constexpr std::size_t shovels_max = 64;

struct drain_step {
  std::vector<std::string> clients{}, stuck{};  // sentences
  bool is_refused = false;                      // The options do not allow these.
  std::vector<object_name> to_shovel{}, drained{};
  std::vector<std::string> awaited{};  // a sentence for each queue that is not empty yet
  std::uint64_t message_count = 0;     // in these queues
};

[[nodiscard]] drain_step next_step(const backlog& now, const finish_options& options);

}  // namespace posthorn::migration
