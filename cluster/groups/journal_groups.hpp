// The journal groups (Raft groups) of one node: elections, leases, replicas, full copies and the log. It does
// not interpret the changes.
//
// A *lead* is one period of leadership. It begins when an entry that the leader itself appended is committed
// and everything before it is applied. Its *epoch* is that entry's index, so a later lead has a higher epoch.
//
// Threads   the cluster's, unless a function says otherwise. Listeners are never called from within a call of
//           this interface.
#pragma once

#include "cluster/consensus/schema_group.hpp"
#include "cluster/groups/group_definition.hpp"
#include "cluster/groups/log_stamp.hpp"
#include "cluster/groups/replica_store.hpp"

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace posthorn::cluster {

// A group as this node sees it, for operators.
struct group_figures {
  struct replica_figures {
    node_number node{};
    bool votes = false;
    bool is_behind = false;  // it is not in sync: see `follower_sync`
    // Only the leader knows these.
    bool answers = false, gets_copy = false;
    std::uint64_t lag = 0;  // in entries
  };
  group_id id{};
  std::optional<node_number> leader;
  std::uint64_t term = 0, committed = 0, stored = 0;
  std::vector<replica_figures> replicas;  // standbys are left out
  bool has_heir = false;                  // this node leads, and another could take over if it were drained
  bool is_spreading = false;              // its leader or replicas may still be rebalanced
  // This node is a replica, and has the entries up to this index. 0 while it receives a copy, and nullopt if
  // it is not a replica.
  std::optional<std::uint64_t> held{};
  std::chrono::milliseconds lease_time{0};  // 0 unless this node leads
  std::string obstacle{};     // Says what this leader has been waiting for. Empty while it makes progress.
  bool wants_copies = false;  // it is defined with more than one replica
};

// The measured speed of the other members. Timeouts grow with it.
struct cluster_pace {
  std::chrono::milliseconds round_trip{0}, write_time{0};

  // Returns the time of one commit or vote.
  [[nodiscard]] std::chrono::milliseconds round() const noexcept { return round_trip + write_time; }
};

// This node's position in a group's log.
struct group_position {
  group_id id{};
  std::uint64_t committed = 0;
  bool has_lease = false;  // it is the leader, and no node has committed more
  // The index up to which entries are committed and on its disk. nullopt if it has discarded its content and
  // has no full copy yet.
  std::optional<std::uint64_t> held{};
  bool is_empty = false;  // it has no content, for that reason or because it never had any
};

// The part of a group's log that a node has in addition to its store.
struct replica_end {
  enum class content : std::uint8_t { none, coming, whole };
  content has = content::coming;  // coming: the group has not started here, or a copy is in progress
  // The store reflects the entries up to `carried`, and the log ends at `last`.
  std::uint64_t carried = 0, last = 0;
  // The changes in between, which may never be committed. They outlast the log of a group that was removed.
  std::vector<std::shared_ptr<const std::string>> changes{};
  bool is_hopeless = false;  // the voters that are still members cannot form a majority
};

class journal_groups {
public:
  struct listener {
    std::function<void(group_id, std::uint64_t epoch)> on_begun{};
    // The lead has obtained or extended its lease. All leases of earlier leads have expired by then.
    std::function<void(group_id)> on_lease{};
    // The oldest submitted change is committed, on a majority of the intended replicas, and applied.
    std::function<void(group_id)> on_committed{};
    // `can_submit` may have become true.
    std::function<void(group_id)> on_room{};
    // The lead has ended. Changes not yet reported by `on_committed` may still be committed. In a leadership
    // transfer, this is called before the lease is released.
    std::function<void(group_id)> on_ended{};
  };

  journal_groups() = default;
  virtual ~journal_groups() = default;
  journal_groups(const journal_groups&) = delete;
  journal_groups& operator=(const journal_groups&) = delete;

  // Adds a listener; call it before `serve`. Listeners are called in the order in which they were added, and
  // any of their functions may be empty.
  virtual void listen(listener told) = 0;
  // Starts the groups. Call it when the broker is running.
  virtual void serve() = 0;
  // Sets the current list of all groups of the cluster. The founders of an adopting group wait until their
  // stores are at index 1.
  virtual void define(std::vector<group_definition> all) = 0;
  // Returns true if this node has never started the group and its store contains nothing of it. May be called
  // before the group is defined.
  [[nodiscard]] virtual bool awaits_adoption(group_id group) const = 0;

  // Returns true if the group is halted or no longer defined, and its replica applies nothing any more.
  [[nodiscard]] virtual bool has_stopped(group_id group) const = 0;

  [[nodiscard]] virtual bool can_submit(group_id group) const = 0;
  // Returns true if this node's disk is full, or if no majority has free space. `can_submit` then does not
  // wait for the store, and only changes that free space may be submitted.
  [[nodiscard]] virtual bool is_full(group_id group) const = 0;
  // A change may have any size.
  virtual void submit(group_id group, std::string change) = 0;
  // Returns the `links::now` time until which no other lead has a lease. Returns 0 if this node has no lead,
  // or before the lead's first lease.
  [[nodiscard]] virtual std::chrono::milliseconds lease_end(group_id group) const = 0;
  // A quiet node lets its leases expire between two heartbeats. Code that waits for `on_lease` calls this, and
  // then waits for one round trip only.
  virtual void request_lease(group_id group) = 0;
  // For the next two seconds, this node renews all its leases before they expire.
  virtual void keep_leases() = 0;
  // Names the nodes that can run the group's durable actors. While this node is the leader, they become
  // voters even if they keep no queues, or if that raises three voters to four. A shard keeps its number of
  // replicas, and moves them to these nodes.
  virtual void prefer(group_id group, std::vector<node_number> nodes) = 0;
  // Names the only nodes that run all of the group's durable actors that this node runs. A drain transfers
  // leadership to no other node.
  virtual void name_heirs(group_id group, std::optional<std::vector<node_number>> nodes) = 0;
  // Rebalancing gives a shard's leadership or replica only to a node for which `rule` returns true. Call it
  // again when the answers have changed, which schedules a rebalancing if there are shards.
  using shard_target_rule = std::function<bool(group_id shard, node_number leader, node_number target)>;
  virtual void restrict_shards(shard_target_rule rule) = 0;
  // Returns true if the node is running, has free space, and is neither drained nor leaving.
  [[nodiscard]] virtual bool is_fit(node_number node) const = 0;
  // A drained node transfers its leaderships and lets the others win elections. `all` includes this node.
  virtual void set_standings(std::map<node_number, node_standing> all) = 0;
  // Makes all nodes start rebalancing leaders and replicas. `figures` shows this when the call returns.
  virtual void spread() = 0;
  // Records that an operator wants the leader on that node, so that rebalancing does not move it away. Call
  // it before `hand_over`.
  virtual void place(group_id group, node_number at) = 0;
  // Transfers leadership to that voter, or to the best one. `done` is called when the voter is the leader, or
  // with an error. Works only on the leader.
  virtual void hand_over(group_id group, std::optional<node_number> to,
                         std::function<void(const result<void>&)> done) = 0;
  // Ends this node's lead and begins a new one, which recreates its mailboxes. It may have no effect; the
  // caller must then retry.
  virtual void lead_anew(group_id group) = 0;
  [[nodiscard]] virtual replica_end end_of(group_id group) const = 0;
  // Call it when the node is about to stop: it transfers its leaderships and never leads again. `done` is
  // called within half a second.
  virtual void retire(std::function<void()> done) = 0;
  // Call it when the node is about to leave: its replicas move to other nodes. `done` is called when the node
  // is not a voter in any group. If that takes more than five seconds, `done` gets an error that says what is
  // pending, and the work continues.
  virtual void vacate(std::function<void(const result<void>&)> done) = 0;

  // Returns false if the other node's process has exited, or if nothing has arrived from it for an election
  // timeout of this node's running time. Also returns false for a standby, because no node waits for one.
  [[nodiscard]] virtual bool hears(node_number other) const = 0;
  [[nodiscard]] virtual cluster_pace pace() const { return {}; }
  [[nodiscard]] virtual std::vector<group_position> positions() const = 0;
  // Returns the entry that `on_begun` or `on_committed` reports. Call it only from these.
  [[nodiscard]] virtual log_position applied_position(group_id group) const = 0;
  // Returns true if this committed entry is not on this node's disk, and no copy of the group is under way.
  [[nodiscard]] virtual bool awaits_entry(group_id group, log_position entry) const = 0;
  // The following also work on a node that has no replica of the group.
  [[nodiscard]] virtual bool hears_majority(group_id group) const = 0;
  // Any thread may call these two.
  [[nodiscard]] virtual std::optional<node_number> leader_of(group_id group) const = 0;
  [[nodiscard]] virtual std::vector<group_figures> figures() const = 0;

  // Work on the cluster's thread was lost. No lead of this node commits anything from now on, and every
  // replica restarts from its log, as it does after an exception of its own.
  virtual void restart_all() = 0;
};

}  // namespace posthorn::cluster
