// One replica of one Raft group, as a pure state machine: events go in with the current time, and disk writes
// and Raft messages (*notes*) come out. It has no thread, no clock and no I/O. Notes may be lost, delayed,
// duplicated or reordered.
//
// After any events, the owner calls `take_effects`, applies the entries up to `commit_index`, and calls
// `on_time` at `deadline`. If the snapshot is ahead of what the owner has applied, the owner restores its
// state from the snapshot.
#pragma once

#include "cluster/consensus/group_log.hpp"
#include "cluster/consensus/raft_core.hpp"

#include <algorithm>
#include <chrono>
#include <deque>
#include <map>
#include <optional>
#include <utility>

namespace posthorn::cluster {

struct consensus_settings {
  std::chrono::milliseconds heartbeat{100};
  std::chrono::milliseconds election_timeout{1000};  // a follower waits up to 1.5 times this
  unsigned in_flight_max = 16;                       // entries in flight to one replica
  unsigned unwritten_max = 512;                      // entries that wait for the local disk
  unsigned trailing_max = 64;                        // entries kept in memory although a snapshot covers them
  std::size_t piece_size = 128 * 1024;               // chunk size for sending a snapshot
  // Guard 1 of docs/internals/adr/0013-consensus.md. It is turned off only by the test that shows what it
  // prevents.
  bool changes_replicas_in_own_term = true;
  // The group's state is kept in a store, so snapshots have no data. The owner then sends entries with
  // `feed`, discards them with `trim`, and copies the store itself. A new commit index is sent only with the
  // next append or heartbeat.
  bool has_store = false;
};

class consensus {
public:
  using time = std::chrono::milliseconds;
  struct effects {
    std::vector<group_write> writes;  // the owner calls `on_written` for each, in order
    std::vector<raft_note> notes;     // may be sent at once
    bool needs_copy = false;          // the leader no longer has the entries that this replica's store lacks
  };
  // After one of these errors the replica no longer takes part in the group.
  enum class fault : std::uint8_t {
    none,
    has_lost_entries,  // it lacks entries that it once acknowledged
    is_contradicted,   // a leader's entries conflict with those committed here
  };

  // The founder of a group starts with one durable entry of term 1 that names the replicas; all others start
  // empty.
  consensus(group_id group, store_id self, group_state from, time now, std::uint64_t seed,
            consensus_settings settings = {});

  void on_note(raft_note note, time now);
  void on_written(time now);
  void on_time(time now);
  // A leader sends its heartbeats now, and none of its own accord for an election timeout. The owner calls this
  // periodically, so that they share a packet with its other frames.
  void beat_early(time now);
  // A connection to another replica has opened or closed, so an election need not wait for the timeout.
  void on_reached(time now);
  void on_lost(store_id other, time now);
  // The timeouts of elections grow by the round trip to a majority. A leader also waits for the writes of its
  // followers before it steps down, because they answer only when they have written its term.
  void set_pace(time round_trip, time others_write_time = {}) noexcept;
  // Returns that round trip plus the time of this replica's last write.
  [[nodiscard]] time round_time() const noexcept { return round_trip_ + write_time_; }

  [[nodiscard]] bool can_submit() const noexcept;
  void submit(std::string data, time now);
  // The entry gets the leader's term, and the lease extension of the entry before it.
  void submit_entry(group_entry entry, time now);
  [[nodiscard]] bool can_change_replicas() const noexcept;
  // Adds or removes at most one voter. The leader cannot be removed: it must transfer leadership first.
  void change_replicas(replica_set next, std::string data, time now);
  // Offers leadership to the responsive voter with the most complete log.
  void hand_over(time now);
  [[nodiscard]] bool can_compact(std::uint64_t index) const noexcept;
  void compact(std::uint64_t index, std::string data);
  // Writes the commit index, unless it is already on disk or a write is in progress.
  void keep_commit();

  // The following functions are for a group that has a store, and are defined in consensus_store.cpp. `beat`
  // makes a leader send its heartbeats now, so that many groups share one frame.
  void beat(time now);
  // Sends entries while fewer than `window` bytes are in flight to that replica. With `is_far` (a distant
  // replica), more than `in_flight_max` entries may be in flight.
  void feed(store_id to, std::size_t window, bool is_far = false);
  // Discards the entries before `index`, as far as the snapshot covers them.
  void trim(std::uint64_t index);
  void submit_lease_extension(time extension, time now);
  // The index must be that of the snapshot, or a later one.
  [[nodiscard]] time lease_extension_at(std::uint64_t index) const { return time{extension_at(index)}; }
  void hand_over_to(store_id voter, time now);
  void cancel_hand_over() noexcept { core_.cancel_hand_over(); }
  void resign() { core_.resign(); }
  void learn_commit(std::uint64_t index) noexcept { core_.learn_commit(std::min(index, last_index())); }
  void stand_at(time at) noexcept { deadline_ = at; }
  void stand_no_more() noexcept { is_retired_ = true; }
  // Between `lose_store` and `gain_store`, the replica votes according to the log that it had, accepts no
  // entries, and never stands for election.
  void lose_store();
  void gain_store(group_snapshot copied, store_id source, time now);
  [[nodiscard]] bool lacks_store() const noexcept { return lacks_store_; }
  [[nodiscard]] bool may_stand() const noexcept { return !lacks_store_ && !is_retired_; }
  [[nodiscard]] bool is_all_written() const noexcept { return pending_.empty(); }
  [[nodiscard]] std::uint64_t written_index() const noexcept { return core_.stored_index(); }
  [[nodiscard]] std::uint64_t first_index() const noexcept { return offset_ + 1; }
  [[nodiscard]] std::uint64_t match_of(store_id other) const noexcept { return core_.match_of(other); }
  // Returns the memory used by the entries after `after`, up to and including `last`.
  [[nodiscard]] std::size_t size_between(std::uint64_t after, std::uint64_t last) const noexcept;
  [[nodiscard]] bool are_replicas_committed() const noexcept {
    return replicas_.rbegin()->first <= commit_index();
  }

  // The following functions are for a replica whose last write was damaged, and are defined in
  // consensus_doubt.cpp. Until it has caught up, it votes only for a candidate that certainly has everything
  // it may have lost.
  [[nodiscard]] bool is_in_doubt() const noexcept { return doubted_term_ != 0; }
  // The log of this voter is lost for good, so its answer is not awaited.
  void on_gone(store_id voter);

  [[nodiscard]] effects take_effects();

  [[nodiscard]] time deadline() const noexcept { return deadline_; }
  [[nodiscard]] fault failure() const noexcept { return fault_; }
  [[nodiscard]] bool leads() const noexcept { return core_.leads(); }
  // Returns 0 while no leader is known.
  [[nodiscard]] store_id leader() const noexcept { return core_.leader(); }
  [[nodiscard]] std::uint64_t term() const noexcept { return core_.marks().term; }
  [[nodiscard]] std::uint64_t commit_index() const noexcept { return core_.marks().commit; }
  [[nodiscard]] std::uint64_t last_index() const noexcept { return offset_ + entries_.size(); }
  // Returns null if the index is outside the log.
  [[nodiscard]] group_entry_ptr entry(std::uint64_t index) const;
  // The snapshot's index is 0 until there is a snapshot.
  [[nodiscard]] const group_snapshot& snapshot() const noexcept { return *snapshot_; }
  // Returns the newest replica set in the log, committed or not.
  [[nodiscard]] const replica_set& replicas() const noexcept { return replicas_.rbegin()->second; }
  // Valid only on a leader: when the other replica last responded in this term, whether that was recent, and
  // whether it could become a voter without slowing down the group.
  [[nodiscard]] std::optional<time> heard_at(store_id other) const;
  [[nodiscard]] bool answers(store_id other, time now) const;
  [[nodiscard]] bool has_caught_up(store_id other, time now) const;

private:
  struct follower {
    std::optional<time> heard_at;
    std::uint64_t commit_told = 0;
  };
  struct pending_write {
    std::uint64_t last_index = 0;  // the write makes the log durable up to this index
    bool holds_notes = false;      // it contains a term, a vote or a leader's snapshot
    time begun_at{0};
    std::vector<raft_note> held{};
  };
  struct download {
    std::uint64_t leader_term = 0;
    group_snapshot so_far{};
    time ask_again_at{0};
  };

  using log_end = std::pair<std::uint64_t, std::uint64_t>;  // the term and the index of the last entry

  [[nodiscard]] log_end own_end() const noexcept { return {term_of(last_index()), last_index()}; }
  [[nodiscard]] bool may_elect(log_end candidate) const;
  // Returns false if the note must not reach the election.
  bool passes_doubt(const raft_note& note);
  void check_caught_up(const raft_note& append);
  void end_doubt();

  void set_time(time now);
  void absorb(raft_core::outcome made, bool is_heartbeat = false);
  void keep(group_entry_ptr entry);
  void forget_first();
  void store(std::uint64_t first, std::vector<group_entry_ptr> entries);
  void write(group_write change);
  void send(raft_note note);
  void fill_append(raft_note& note);
  void begin_term();
  void append_own(group_entry entry, std::optional<std::uint16_t> lease_extension = std::nullopt);
  [[nodiscard]] std::uint16_t extension_at(std::uint64_t index) const;
  void on_append(raft_note note);
  void on_election_note(const raft_note& note);
  void on_piece(raft_note note);
  void send_piece(store_id to, std::uint64_t offset, std::size_t size);
  void install(store_id leader, group_snapshot whole);
  void resume_flow(store_id to);
  void on_rival(const raft_note& trial);
  [[nodiscard]] bool can_follow(std::uint64_t index) const noexcept;
  void tell_commit();
  void wait_at_least(time least);
  void stand_soon(store_id lost = {});
  [[nodiscard]] time election_pause() const noexcept;
  [[nodiscard]] std::uint64_t term_of(std::uint64_t index) const noexcept;
  [[nodiscard]] bool is_disk_behind() const noexcept;

  // These are fixed after the start.
  group_id group_;
  store_id self_;
  consensus_settings settings_;

  raft_core core_;
  group_snapshot_ptr snapshot_;
  std::uint64_t offset_;  // the index before the first of `entries_`
  std::deque<group_entry_ptr> entries_;
  std::deque<std::size_t> size_sums_{0};           // one element for `offset_`, and one per entry
  std::map<std::uint64_t, replica_set> replicas_;  // by the index at which they take effect; never empty

  group_marks marks_written_;
  std::deque<pending_write> pending_;
  std::size_t holding_count_ = 0;  // number of writes in `pending_` that hold notes back
  effects effects_;

  std::uint64_t random_;
  time now_, deadline_{0}, leader_heard_at_{0};
  time round_trip_{0}, write_time_{0};
  unsigned election_count_ = 0;  // votes cast, also for itself, since it last knew a leader
  std::map<store_id, follower> followers_;
  std::optional<download> download_;
  bool lacks_store_ = false, is_retired_ = false;
  bool has_yielded_ = false;  // it lets a rival go first in this attempt
  fault fault_ = fault::none;
  std::uint64_t doubted_term_;
  std::map<store_id, log_end>
      voter_ends_;  // as the others have reported them since the start, while in doubt
};

}  // namespace posthorn::cluster
