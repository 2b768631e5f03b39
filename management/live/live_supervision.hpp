// The views `tree`, `failures` and `actor` of `/live`. A subscription with `node` shows the node of that name,
// and its tree includes the consumers and topics, but no outbox that is running.
//
// Owns      the subscribed trees.
// Threads   its owner's.
#pragma once

#include "management/api/core/call.hpp"
#include "management/live/live_client.hpp"
#include "management/live/live_consumers.hpp"
#include "management/live/live_relay.hpp"
#include "management/live/live_subscription.hpp"
#include "management/live/live_topics.hpp"
#include "management/live/live_tree.hpp"

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

namespace posthorn::http {

class live_supervision {
public:
  // The maximum number of rows of `failures`.
  static constexpr std::size_t failures_max = 1000;

  live_supervision(const node_parts& node, const live_view& live) : node_{node}, live_{live}, relay_{node} {}

  // As `live_snapshots::begin`.
  void begin(std::int64_t now, const std::set<std::string>& changed, bool some_missed);
  [[nodiscard]] bool follows_actors() const noexcept { return !trees_.empty(); }
  // The viewer must have the tag `monitoring`.
  [[nodiscard]] live_outcome snapshot_of(const live_subscription& want);
  // Shows this node, whichever node `want` names.
  [[nodiscard]] live_outcome own_snapshot_of(const live_subscription& want);

private:
  using made = std::shared_ptr<const live_snapshot>;
  struct followed_tree {
    live_tree tree;
    std::int64_t wanted_at = 0, looked_at = 0;
    // The last snapshot with consumers, and the versions of the tree and of the consumers that it shows.
    made with_consumers{};
    std::pair<std::uint64_t, std::uint64_t> shown_versions{};
  };

  // The clock may be set back.
  [[nodiscard]] bool is_due(std::int64_t last, std::int64_t interval) const noexcept {
    return now_ - last >= interval || now_ < last;
  }
  // `is_of_cluster` is true if the tree is shown beside those of the other nodes.
  [[nodiscard]] result<followed_tree*> tree_of(const std::string& path, live_figure figure, std::size_t cells,
                                               bool is_of_cluster);
  [[nodiscard]] live_outcome tree(const live_subscription& want);
  [[nodiscard]] live_outcome failures();
  [[nodiscard]] live_outcome actor(const live_subscription& want) const;
  [[nodiscard]] live_outcome consumer(const live_subscription& want);
  [[nodiscard]] result<std::string> path_on_slot(const std::string& group, std::uint32_t slot) const;
  // Returns the position of the message on which an actor is failing.
  [[nodiscard]] std::optional<std::uint64_t> head_of_mailbox(const std::string& path) const;

  const node_parts& node_;
  const live_view& live_;
  live_relay relay_;
  live_consumers consumers_;
  live_topics topics_;
  std::uint64_t last_version_ = 0;  // of the snapshots with consumers
  std::int64_t now_ = 0;
  std::map<std::string, followed_tree> trees_;  // by path, metric and number of cells
  std::set<std::string> unable_;                // paths
  std::uint64_t unable_version_ = 0;
  std::map<std::string, std::int64_t> failing_since_;
  made failures_;  // the last snapshot of `failures`, or null
};

}  // namespace posthorn::http
