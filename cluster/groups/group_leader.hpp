// Everything that a replica does as the leader of one term: leadership and leases, replication of entries,
// and membership changes.
//
//   starting --its entry is applied--> leading --release--> released --no voter takes over--> starting
//                                      leading --sessions ended while it was paused--> starting
//   starting or leading --its replica is damaged--> yielding --release--> released
//                                                   yielding --all other voters are damaged, too--> starting
//
// Threads   the cluster's. Only `work`, `on_carried_out`, `on_session_ended` and `end` call listeners.
#pragma once

#include "cluster/groups/change_joiner.hpp"
#include "cluster/groups/copy_source.hpp"
#include "cluster/groups/follower_sync.hpp"
#include "cluster/groups/replica_plan.hpp"

namespace posthorn::cluster {

class group_leader {
public:
  using time = std::chrono::milliseconds;

  // The log must end with the entry that begins the term. The `last` claim says which replicas were in sync.
  group_leader(group_context& node, const group_definition& group, consensus& raft, const leader_claim& last);

  void on_appended(const raft_note& note);
  void on_request(store_id from, std::uint64_t serial, copy_request asked);
  void on_carried_out(std::uint64_t index, const group_entry& entry);
  void on_lost(store_id other);
  void on_session_ended();
  void lead_anew();
  // Sends heartbeats, unless the lease is valid or was requested a moment ago.
  void request_lease();
  // New changes are held back so that a replica that is making progress does not lag by more than
  // `trailing_max` bytes.
  void on_tick(std::size_t trailing_max);
  void work();
  // Sends each replica as many entries as its window allows.
  void feed();
  void end();

  void submit(std::string change);
  // Starts a leadership transfer to that voter, or to the best one if `to` is 0. Returns the reason if it
  // cannot.
  result<void> hand_over(store_id to);
  [[nodiscard]] bool is_handing_over() const noexcept { return successor_ != store_id{}; }
  // Returns true if a voter would take over leadership if this node were drained.
  [[nodiscard]] bool has_heir() const;
  // `to` gets a copy and becomes a voter, and then `from` drops its replica. The move is abandoned if `to`
  // fails.
  void move_replica(store_id from, store_id to) { move_ = {from, to}; }
  [[nodiscard]] bool is_changing() const;

  [[nodiscard]] bool is_current() const noexcept { return raft_.leads() && raft_.term() == term_; }
  [[nodiscard]] bool can_submit() const;
  [[nodiscard]] bool is_full() const;
  [[nodiscard]] time lease_end() const noexcept { return is_current() ? lease_end_ : time{0}; }
  [[nodiscard]] time lease_time() const;
  // Names the nodes, links or disks that have held up a commit or the lease for `stall_time`, or is empty.
  [[nodiscard]] std::string obstacle() const;
  [[nodiscard]] std::uint64_t needed_from() const;
  [[nodiscard]] bool gets_copy(store_id other) const;
  // A new leader gives the nodes that it reaches a moment for their first reply.
  [[nodiscard]] bool is_answered_by(store_id other) const;
  [[nodiscard]] std::vector<store_id> replicas_behind() const;
  // Returns true if the committed change at this index must wait until a majority of the intended replicas has it.
  // Raft's majority is a smaller one while the group has fewer voters than it should.
  [[nodiscard]] bool holds_back(std::uint64_t index);
  // Moves out the change whose first piece is at this index, if this leader split a change into entries
  // there.
  [[nodiscard]] change_ptr take_spread(std::uint64_t index);

private:
  enum class phase : std::uint8_t { starting, leading, yielding, released };
  struct follower {
    time echo{0}, advanced_at{0};
    std::uint64_t position = 0;  // it needs the entries from here on
    bool lacks_store = false;
    std::shared_ptr<copy_source> copy{};
  };

  void advance(follower& one, std::uint64_t position);
  void follow_sync(store_id other);
  void append_waiting();
  void begin_anew();
  // These four are defined in group_leader_lease.cpp.
  void await_earlier_leases();
  void choose_lease_extension();
  void log_lease_extension();
  void renew_lease();
  void pass_lead_on();
  void follow_roster();
  void yield_if_damaged();
  [[nodiscard]] bool has_to_yield() const;
  [[nodiscard]] bool has_log_room() const;
  [[nodiscard]] bool takes_entries(store_id other) const;
  [[nodiscard]] bool could_lead(store_id other) const;
  [[nodiscard]] bool is_heir(store_id other) const;
  [[nodiscard]] store_id best_successor(bool heirs_only = false) const;
  [[nodiscard]] std::size_t awaited_founder_count() const;
  [[nodiscard]] std::size_t intended_count() const;
  [[nodiscard]] bool sends_large_copy() const;
  [[nodiscard]] std::vector<planned_store> planned_stores() const;
  [[nodiscard]] std::optional<replica_set> plan_replicas();

  group_context& node_;
  const group_definition& group_;
  consensus& raft_;
  std::uint64_t term_, first_index_;
  time earlier_leases_end_{0}, next_lease_request_{0};
  time wanted_extension_{0}, extended_lease_end_{0};
  // These go by `awake_time`.
  time extension_needed_at_{0}, progress_at_{0};
  std::optional<time> lease_wanted_since_, held_back_since_;
  std::uint64_t commit_at_tick_ = 0;
  std::uint64_t copied_index_min_ = 0;  // a replica waits for a copy that covers this index

  phase phase_ = phase::starting;
  std::uint64_t epoch_;
  time begun_at_, lease_end_{0};  // `begun_at_` is measured by `awake_time`
  std::deque<std::shared_ptr<std::string>> waiting_;
  std::size_t appended_size_ = 0;  // bytes of the first waiting change that are in the log
  std::map<std::uint64_t, change_ptr> spread_;
  mutable bool has_refused_ = false;
  bool was_full_ = false, is_plan_due_ = true;
  std::size_t trailing_max_;

  std::map<store_id, follower> followers_;
  std::map<store_id, follower_sync> syncs_;  // a replica without an entry is behind
  std::optional<replica_move> move_;
  std::optional<time> misplaced_since_;  // see `has_misplaced_replica`
  store_id successor_{};
  time give_up_at_{0}, rests_until_{0};
};

}  // namespace posthorn::cluster
