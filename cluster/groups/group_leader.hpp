// All that a replica does while it is the leader of one term: leads and their leases, the flow of entries, and the replicas.
//
//   starting --its entry is carried out--> leading --release--> released --nobody takes over--> starting
//                                          leading --sessions ended while it stood still--> starting
//   starting or leading --its replica is damaged--> yielding --release--> released
//                                                   yielding --all other voters are damaged, too--> starting
//
// Threads   the cluster's. Only `work`, `on_carried_out`, `on_session_ended` and `end` call listeners.
#pragma once

#include "cluster/groups/change_joiner.hpp"
#include "cluster/groups/copy_source.hpp"
#include "cluster/groups/replica_plan.hpp"

namespace posthorn::cluster {

class group_leader {
public:
  using time = std::chrono::milliseconds;

  // The log ends with the entry that begins the term.
  group_leader(group_context& node, const group_definition& group, consensus& raft);

  void on_appended(const raft_note& note);
  void on_request(store_id from, std::uint64_t serial, copy_request asked);
  void on_carried_out(std::uint64_t index, const group_entry& entry);
  void on_session_ended();
  void lead_anew();
  // Submitting waits for a replica that gets on, before it lags by so much.
  void on_tick(std::size_t trailing_max) noexcept {
    trailing_max_ = trailing_max;
    is_plan_due_ = true;
  }
  void work();
  // Sends what the replicas have room for.
  void feed();
  void end();

  void submit(std::string change);
  // Begins a hand-over to that voter, or with 0 to the best one, or says why not.
  result<void> hand_over(store_id to);
  [[nodiscard]] bool is_handing_over() const noexcept { return successor_ != store_id{}; }
  // A voter would take the lead if this node were drained.
  [[nodiscard]] bool has_heir() const;
  // The second gets a copy and a vote, and then the first gives its replica up. It is given up if the second fails.
  void move_replica(store_id from, store_id to) { move_ = {from, to}; }
  [[nodiscard]] bool is_changing() const;

  [[nodiscard]] bool is_current() const noexcept { return raft_.leads() && raft_.term() == term_; }
  [[nodiscard]] bool can_submit() const;
  [[nodiscard]] bool is_full() const;
  [[nodiscard]] time lease_end() const noexcept { return is_current() ? lease_end_ : time{0}; }
  [[nodiscard]] std::uint64_t needed_from() const;
  [[nodiscard]] bool gets_copy(store_id other) const;
  // Gives away the change whose first piece is at this index, if this leader has spread one there.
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
  void append_waiting();
  void begin_anew();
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
  [[nodiscard]] std::vector<planned_store> planned_stores() const;
  [[nodiscard]] std::optional<replica_set> plan_replicas();

  group_context& node_;
  const group_definition& group_;
  consensus& raft_;
  std::uint64_t term_;
  time earlier_leases_end_{0};

  phase phase_ = phase::starting;
  std::uint64_t epoch_;
  time begun_at_, lease_end_{0};  // `begun_at_` goes by `awake_time`
  std::deque<std::shared_ptr<std::string>> waiting_;
  std::size_t appended_size_ = 0;  // so much of the first that waits is in the log
  std::map<std::uint64_t, change_ptr> spread_;
  mutable bool has_refused_ = false;
  bool was_full_ = false, is_plan_due_ = true;
  std::size_t trailing_max_;

  std::map<store_id, follower> followers_;
  std::optional<replica_move> move_;
  store_id successor_{};
  time give_up_at_{0}, rests_until_{0};
};

}  // namespace posthorn::cluster
