// Sends the stats of queues from their owner nodes to the proxies on other nodes, where lists read them like
// those of any queue. Only changed stats are sent.
//
// Threads   one thread of a node calls all of this.
#pragma once

#include "broker/telemetry/node_stats.hpp"
#include "gateway/core/client_report.hpp"
#include "mailbox/message/ids.hpp"
#include "management/views/rated_counter.hpp"

#include <array>
#include <cstdint>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

namespace posthorn {

class broker;
class journal;

namespace peers {

struct queue_reading {
  std::array<std::uint64_t, 12> gauges{};  // those of the queue's port, then those of its stream
  std::array<http::rated_counter, queue_event_count + 2> passed{};
  std::int64_t head_since = 0;  // milliseconds since 1970
  std::vector<std::uint64_t> lags{};
  std::int64_t head_timestamp = 0;  // seconds since 1970

  friend bool operator==(const queue_reading&, const queue_reading&) = default;
};

struct queue_updates {
  std::string vhost, name;
  mailbox_id id{};
  queue_reading now;
};

// Tracks, on the owner node, when the stats of each queue last changed. A queue that was never used has no
// entry.
class queue_changes {
public:
  // Reads all queues of this node, which creates a new version. Returns those that changed after
  // `known_version`.
  [[nodiscard]] std::vector<queue_updates> since(std::uint64_t known_version, const broker& running);
  [[nodiscard]] std::uint64_t version() const noexcept { return version_; }

private:
  struct entry {
    queue_reading last;
    std::weak_ptr<journal> lead;  // the leader term in which a replicated queue was read
    std::uint64_t changed_in = 0, seen_in = 0;
  };
  std::unordered_map<mailbox_id, entry> entries_;
  std::uint64_t version_ = 0;
};

// Returns false if this node does not yet know all of these queues or their leader, so they must be sent
// again.
[[nodiscard]] bool show_in_proxies(node_number from, const std::vector<queue_updates>& all,
                                   const broker& running);
// The queues of a node that is down show zeros.
void clear_proxies(node_number home, const broker& running);
// Sets whether each consumer is the active one and has more messages to receive, from this node's stats of
// its queue.
void complete_consumers(client_report& client, const broker& running);

}  // namespace peers
}  // namespace posthorn
