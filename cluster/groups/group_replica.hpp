// One journal group on one node. Every node has this for every group; where the group has no replica, its log is empty.
//
// A replica that is taken out erases its content, and keeps its term, its vote and the end of its log for ever: a candidate
// that has not heard of the change may still ask it. For the same reason it never founds the group again.
//
// Threads   the cluster's. Only `work`, `send` and `step_down` call listeners.
#pragma once

#include "cluster/groups/group_leader.hpp"
#include "cluster/groups/incoming_copy.hpp"
#include "cluster/groups/replica_repair.hpp"

namespace posthorn::cluster {

class group_replica {
public:
  using time = std::chrono::milliseconds;

  // The log has all that the store has.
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
  // The group may keep so much for slow replicas.
  void on_tick(std::size_t trailing_max);
  void retire();
  // The schema has the group no more.
  void on_ended();
  void hand_over(store_id to, group_context::outcome done);

  // After an exception, the replica gets no event but these two. The first ends its lead. The second replaces Raft's
  // memory with the durable state; the store keeps what it was given.
  void step_down();
  void restart(group_state from);

  // Gives the writes and notes that wait to the node.
  void send();
  void work();

  // It is null unless this node leads.
  [[nodiscard]] group_leader* leading() const noexcept {
    return leader_ && leader_->is_current() ? leader_.get() : nullptr;
  }
  [[nodiscard]] const consensus& raft() const noexcept { return raft_; }
  [[nodiscard]] const group_definition& definition() const noexcept { return group_; }
  // The changes that it has carried out since the node's start have this size together.
  [[nodiscard]] std::uint64_t carried_size() const noexcept { return carried_size_; }
  // The replica wants a turn then, by the clock of `awake_time`.
  [[nodiscard]] time deadline() const;
  [[nodiscard]] bool is_handing_over() const noexcept { return !hand_overs_.empty(); }
  [[nodiscard]] std::size_t trailing_size() const noexcept {
    return raft_.size_between(0, raft_.snapshot().index);
  }
  // These are the newest that this node knows. The leader is 0 if there is none.
  [[nodiscard]] const leader_claim& claim() const noexcept { return claim_; }
  [[nodiscard]] store_id leader() const noexcept;
  [[nodiscard]] group_figures figures() const;
  [[nodiscard]] replica_end end() const;

private:
  struct asked_hand_over {
    store_id to{};
    time give_up_at{0};
    group_context::outcome done;
  };

  void follow_role();
  void give_up_store(const std::string& why);
  void work_on_copy();
  void carry_out();
  void give_to_store(change_ptr change);
  void compact();
  void answer_hand_overs();
  [[nodiscard]] time stands_at() const;
  [[nodiscard]] std::string_view role() const noexcept { return leader_ ? "a leader" : "a follower"; }

  group_context& node_;
  group_definition group_;
  consensus raft_;
  std::unique_ptr<group_leader> leader_;
  std::optional<incoming_copy> copy_;  // is there while the replica lacks its store
  replica_repair repair_{node_, group_.id};

  // The joiner has the entries up to the first, and the store those up to the second.
  std::uint64_t joined_ = 0, carried_ = 0;
  std::uint64_t carried_size_ = 0;
  change_joiner joiner_;
  std::uint64_t needed_from_ = 0;
  std::size_t trailing_max_;

  leader_claim claim_;
  replica_set settled_;  // the last replicas of a claim that were committed
  store_id claimant_{};
  std::vector<asked_hand_over> hand_overs_;
};

}  // namespace posthorn::cluster
