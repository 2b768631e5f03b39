// The journal groups of one node: elections, leases, replicas, copies and the log. It does not know what a change means.
//
// A *lead* begins when an entry of the leader's own is committed and everything before it is carried out. Its *epoch* is that
// entry's index, so a later lead has a higher one.
//
// Threads   the cluster's, unless a function says otherwise. Listeners are never called from within a call of this interface.
#pragma once

#include "cluster/consensus/schema_group.hpp"
#include "cluster/groups/group_definition.hpp"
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
    // Only the leader knows these.
    bool answers = false, gets_copy = false;
    std::uint64_t lag = 0;  // entries
  };
  group_id id{};
  std::optional<node_number> leader;
  std::uint64_t term = 0, committed = 0, stored = 0;
  std::vector<replica_figures> replicas;  // standbys are left out
  bool has_heir = false;                  // this node leads, and another could take over if it were drained
  bool is_spreading = false;              // its lead or replicas may yet move
  // This node is a replica, and has the entries up to this index. 0 while it receives a copy, and nullopt if
  // it is not a replica.
  std::optional<std::uint64_t> held{};
};

// How far this node is in a group's log.
struct group_position {
  group_id id{};
  std::uint64_t committed = 0;
  bool has_lease = false;  // it leads, and nobody has committed more
  // So much is committed and on its disk. Nothing: it has given up its content, and has no whole copy yet.
  std::optional<std::uint64_t> held{};
  bool is_empty = false;  // it has no content, for that reason or because it never had any
};

// A node has this of a group beyond its store.
struct replica_end {
  enum class content : std::uint8_t { none, coming, whole };
  content has = content::coming;  // coming: the group has not started here, or a copy is under way
  // The store shows the entries up to `carried`, and the log ends with `last`.
  std::uint64_t carried = 0, last = 0;
  std::vector<std::shared_ptr<const std::string>> changes{};  // these lie between, and may never be committed
  bool is_hopeless = false;  // so many voters are forgotten that the others are no majority
};

class journal_groups {
public:
  struct listener {
    std::function<void(group_id, std::uint64_t epoch)> on_begun{};
    // The lead has a lease, for the first time or a longer one. Every lease of earlier leads is over by then.
    std::function<void(group_id)> on_lease{};
    // The oldest submitted change is committed and carried out.
    std::function<void(group_id)> on_committed{};
    // `can_submit` may have become true.
    std::function<void(group_id)> on_room{};
    // Changes that were not answered may still be committed. When the lead is handed over, this comes before the lease goes back.
    std::function<void(group_id)> on_ended{};
  };

  journal_groups() = default;
  virtual ~journal_groups() = default;
  journal_groups(const journal_groups&) = delete;
  journal_groups& operator=(const journal_groups&) = delete;

  // There may be several listeners, from before `serve`. They are told in this order; any of their functions may be empty.
  virtual void listen(listener told) = 0;
  // The broker runs: the groups begin to work.
  virtual void serve() = 0;
  // These are all groups of the cluster by now. The founder of one that adopts waits until its store has index 1.
  virtual void define(std::vector<group_definition> all) = 0;
  // This node has never begun the group, and its store has none of it. It may be asked before the group is defined.
  [[nodiscard]] virtual bool awaits_adoption(group_id group) const = 0;

  [[nodiscard]] virtual bool can_submit(group_id group) const = 0;
  // This node's disk is full, or so many others are that no majority has room. Then `can_submit` does not wait for the store,
  // and only changes that make room may be submitted.
  [[nodiscard]] virtual bool is_full(group_id group) const = 0;
  // A change may have any size.
  virtual void submit(group_id group, std::string change) = 0;
  // Until this time of `links::now`, no other lead has a lease. It is 0 without a lead, and before its first lease.
  [[nodiscard]] virtual std::chrono::milliseconds lease_end(group_id group) const = 0;
  // These nodes can run the group's durable actors. While this one leads, they get votes even if they keep no queues, or make
  // four voters of three.
  virtual void prefer(group_id group, std::vector<node_number> nodes) = 0;
  // Only these nodes run all of the group's durable actors that this one does, so a drain hands over to no other.
  virtual void name_heirs(group_id group, std::optional<std::vector<node_number>> nodes) = 0;
  // A drained node hands over what it leads, and lets the others win elections. This node is among `all`.
  virtual void set_standings(std::map<node_number, node_standing> all) = 0;
  // All nodes begin to spread leads and replicas. The figures say so when this returns.
  virtual void spread() = 0;
  // An operator wants the lead there, so that no spreading takes it away. It comes before the hand-over.
  virtual void place(group_id group, node_number at) = 0;
  // Hands the lead to that voter, or to the best one. `done` is called when it leads, or says why not. Only the leader can.
  virtual void hand_over(group_id group, std::optional<node_number> to,
                         std::function<void(const result<void>&)> done) = 0;
  // Ends this node's lead and begins another one, which makes its mailboxes anew. It may do nothing: ask again then.
  virtual void lead_anew(group_id group) = 0;
  [[nodiscard]] virtual replica_end end_of(group_id group) const = 0;
  // The node is about to stop: it hands over what it leads, and leads no more. `done` is called within half a second.
  virtual void retire(std::function<void()> done) = 0;
  // The node is about to leave: its replicas are made elsewhere. `done` is called when it votes in no group. After five seconds
  // it says instead what takes longer, and the work goes on.
  virtual void vacate(std::function<void(const result<void>&)> done) = 0;

  // False: its process is gone, or nothing has come from it while this node ran for the time of an election. It is
  // false for a standby, too, since nobody waits for one.
  [[nodiscard]] virtual bool hears(node_number other) const = 0;
  [[nodiscard]] virtual std::vector<group_position> positions() const = 0;
  // The following also work on a node that has no replica of the group.
  [[nodiscard]] virtual bool hears_majority(group_id group) const = 0;
  // Any thread may call these two.
  [[nodiscard]] virtual std::optional<node_number> leader_of(group_id group) const = 0;
  [[nodiscard]] virtual std::vector<group_figures> figures() const = 0;

  // Work on the cluster's thread was lost. No lead of this node commits anything from now on, and every replica restarts
  // from its log, as it does after an exception of its own.
  virtual void restart_all() = 0;
};

}  // namespace posthorn::cluster
