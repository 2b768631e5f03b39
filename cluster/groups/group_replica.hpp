// One journal group on one node. Every node has an instance for every group; on a node that is not a replica
// of the group, its log is empty.
//
// A replica that is removed erases its content, but keeps its term, its vote and the end of its log forever,
// because a candidate that does not know of the removal may still ask for its vote. For the same reason it
// never founds the group again.
//
// Threads   the cluster's. Only `work`, `send` and `step_down` call listeners.
#pragma once

#include "cluster/groups/group_leader.hpp"
#include "cluster/groups/incoming_copy.hpp"
#include "cluster/groups/patch_exchange.hpp"
#include "cluster/groups/replica_repair.hpp"

namespace posthorn::cluster {

class group_replica {
public:
  using time = std::chrono::milliseconds;

  // The log in `from` must cover everything that the store has applied.
  group_replica(group_context& node, group_definition definition, group_state from);
  group_replica(const group_replica&) = delete;
  group_replica& operator=(const group_replica&) = delete;

  void redefine(group_definition definition) { group_ = std::move(definition); }
  void on_note(raft_note note);
  void on_claims(store_id from, const std::vector<leader_claim>& claims);
  void on_copy(store_id from, copy_frame what);
  // This node or another has read its whole replica without damage.
  void on_own_check(replica_check check);
  void on_check(store_id from, const replica_check& check);
  void on_written() { raft_.on_written(node_.nodes.awake_time()); }
  void on_reached();
  void on_lost(store_id other);
  // `trailing_max` is the number of bytes of entries that the group may keep for slow replicas.
  void on_tick(std::size_t trailing_max);
  void retire();
  // A halted replica ignores the others, applies nothing, and keeps its log. A leader cannot halt.
  [[nodiscard]] bool can_halt() const noexcept { return !raft_.leads() && !leader_; }
  void halt();
  [[nodiscard]] bool is_halted() const noexcept { return is_halted_; }
  // The group was removed from the cluster metadata. The replica must be halted.
  void on_ended();
  void hand_over(store_id to, group_context::outcome done);

  // After an exception, the replica gets no calls except these two. `step_down` ends its leadership.
  // `restart` replaces the in-memory Raft state with the durable state; the store keeps what was applied to
  // it.
  void step_down();
  void restart(group_state from);

  // Passes the pending writes and notes to the node.
  void send();
  void work();

  // Returns false during an election, a leadership transfer, a copy or a change of replicas.
  [[nodiscard]] bool is_steady() const;
  // Returns null unless this node is the leader.
  [[nodiscard]] group_leader* leading() const noexcept {
    return leader_ && leader_->is_current() ? leader_.get() : nullptr;
  }
  [[nodiscard]] const consensus& raft() const noexcept { return raft_; }
  [[nodiscard]] const group_definition& definition() const noexcept { return group_; }
  // Returns the total size of the changes applied since the node started.
  [[nodiscard]] std::uint64_t carried_size() const noexcept { return carried_size_; }
  // Returns the `awake_time` at which the replica next needs to run.
  [[nodiscard]] time deadline() const;
  [[nodiscard]] bool is_handing_over() const noexcept { return !hand_overs_.empty(); }
  [[nodiscard]] std::size_t trailing_size() const noexcept {
    return raft_.size_between(0, raft_.snapshot().index);
  }
  // The newest claim and leader that this node knows. `leader` returns 0 if there is none.
  [[nodiscard]] const leader_claim& claim() const noexcept { return claim_; }
  [[nodiscard]] store_id leader() const noexcept;
  [[nodiscard]] group_figures figures() const;
  [[nodiscard]] replica_end end() const;
  [[nodiscard]] log_position applied_position() const { return {carried_, raft_.entry(carried_)->term}; }
  [[nodiscard]] bool awaits_entry(log_position wanted) const;

private:
  struct asked_hand_over {
    store_id to{};
    time give_up_at{0};
    group_context::outcome done;
  };

  void follow_role();
  void give_up_store(const std::string& why);
  void work_while_halted();
  void work_on_copy();
  void carry_out();
  [[nodiscard]] bool apply_joined();
  [[nodiscard]] bool awaits_causes() const;
  void give_to_store(change_ptr change);
  void compact();
  void answer_hand_overs();
  [[nodiscard]] time stands_at() const;
  [[nodiscard]] std::string_view role() const noexcept { return leader_ ? "a leader" : "a follower"; }

  group_context& node_;
  group_definition group_;
  consensus raft_;
  std::unique_ptr<group_leader> leader_;
  std::optional<incoming_copy> copy_;  // set while the replica lacks its store
  replica_repair repair_{node_, group_.id};
  std::shared_ptr<patch_exchange> patches_ = std::make_shared<patch_exchange>(node_, group_.id);

  // The joiner has received the entries up to `joined_`, and the store those up to `carried_`.
  std::uint64_t joined_ = 0, carried_ = 0;
  std::uint64_t carried_size_ = 0;
  change_joiner joiner_;
  change_ptr unapplied_;  // This change ends at `joined_`. A standby or a leader may hold it back.
  std::uint64_t needed_from_ = 0;
  std::size_t trailing_max_;

  leader_claim claim_;
  replica_set settled_;  // the last committed replica set seen in a claim
  store_id claimant_{};
  std::vector<asked_hand_over> hand_overs_;
  bool is_halted_ = false;
  std::optional<replica_end> last_end_;  // what the log had when the group was removed
};

}  // namespace posthorn::cluster
