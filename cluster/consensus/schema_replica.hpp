// One node's replica of the metadata group: the shell that passes frames, writes and time between the links,
// the disk and the pure state machines. It has no thread, file or randomness of its own, so the simulator
// runs it unchanged.
//
//   forming --found--> founding --run--> running --end--> ended
//   forming --the leader's first note--> running
//   founding or running --an exception--> restarting --the log is reloaded--> founding or running
//
// Threads   the cluster's, except for `members`.
#pragma once

#include "cluster/consensus/consensus.hpp"
#include "cluster/consensus/formation.hpp"
#include "cluster/consensus/leader_admission.hpp"
#include "cluster/consensus/member_table.hpp"
#include "cluster/consensus/proposal_queue.hpp"
#include "cluster/consensus/restart_backoff.hpp"
#include "cluster/consensus/schema_group.hpp"

#include <mutex>
#include <set>

namespace posthorn::cluster {

inline constexpr group_id schema_group_id{0};

struct replica_settings {
  consensus_settings raft{};
  std::size_t batch_size = 128 * 1024;
  // A snapshot is taken when the log since the last snapshot is larger than both this size and that snapshot.
  std::size_t compact_after_size = 512 * 1024;
  bool slows_when_quiet = false;             // An idle group then sends its heartbeats at each `quiet_tick`.
  std::uint16_t protocol = member_protocol;  // Only tests announce another one.
};

class schema_replica final : public schema_group {
public:
  // Makes no callback before the cluster thread runs.
  schema_replica(parts with, directory_writer writer, std::uint64_t seed, replica_settings settings = {});

  std::uint64_t propose(std::string change) override;
  void remove(node_number who, std::function<void(const result<void>&)> done) override;
  [[nodiscard]] std::shared_ptr<const roster> members() const override;
  void on_refused(node_number who) override;
  [[nodiscard]] bool has_stopped(node_number who) const override;
  void avoid(std::vector<node_number> drained) override { drained_ = std::move(drained); }

  // Sets the addresses that the discovery source currently lists.
  void on_discovered(std::vector<std::string> addresses);

  // Returns null unless the replica is running.
  [[nodiscard]] const consensus* group() const noexcept { return std::get_if<consensus>(&phase_); }

private:
  using time = std::chrono::milliseconds;
  struct founding {};
  struct restarting {};
  struct ended {};
  struct forming {
    formation rules;
    std::optional<formation_status> told{};
    cluster_id joins{};
    bool is_saving = false;
  };
  struct removal {
    node_number who{};
    std::function<void(const result<void>&)> done;
    time give_up_at{0}, ask_at{0};
  };

  // Defined in schema_replica.cpp: event handling, and joining and leaving a cluster.
  void begin();
  void enter(group_state stored);
  // Every event is handled inside this function, which catches exceptions.
  void guarded(const std::function<void()>& work);
  void on_exception();
  void reload();
  // `done` is not called if an exception comes first.
  void write(directory_write what, std::function<void()> done);
  void on_up(const node_identity& peer);
  void on_down(store_id store);
  void on_dialed(const std::string& address, const result<store_id>& found);
  void on_frame(store_id from, const frame& what);
  void hear_forming(forming& state, const node_identity& from, peer_message message);
  void hear_running(consensus& raft, store_id from, peer_message message);
  void tick();
  [[nodiscard]] bool is_quiet();
  void on_tick();
  void give_way(consensus& raft);
  void report_waiting();
  void settle();
  void settle_soon();
  void settle_forming(forming& state);
  void found();
  void run(group_state from);
  void introduce(store_id to);
  void follow_hint(const leader_hint& hint);
  void dial();
  void send(store_id to, peer_message::content what);
  void end(const error& why);
  void on_own_removal();
  void on_old_members(const std::string& why);
  void on_outdated();
  void on_broken(const std::string& why);

  // Defined in schema_replica_log.cpp: proposing entries and applying committed ones.
  void settle_running(consensus& raft);
  result<void> apply_committed(consensus& raft);
  result<void> restore(const group_snapshot& snapshot);
  void tell_machine(const member_table::events& events);
  std::vector<std::uint64_t> tickets_taken();
  void publish_roster();
  void announce(consensus& raft);
  void ask_leader(consensus& raft);
  void answer_removals(const std::function<bool(const removal&)>& which, const result<void>& answer);
  void carry_out(consensus& raft);
  [[nodiscard]] bool has_started() const noexcept;
  [[nodiscard]] leader_admission::view view_of(consensus& raft) {
    return {raft, table_, peers_, now(), with_.machine.master_key()};
  }
  [[nodiscard]] time now() const { return with_.network.now(); }

  // These are fixed after the start.
  parts with_;
  directory_writer write_;
  replica_settings settings_;
  std::uint64_t random_;
  member_start self_;

  store_standing standing_;
  std::variant<std::monostate, forming, founding, consensus, restarting, ended> phase_;
  std::map<store_id, node_identity> peers_;
  std::vector<std::string> discovered_, dialed_;
  std::string leader_address_;
  std::map<std::string, std::string> dial_failures_;
  std::set<std::string> refusing_;  // the last connection to each of these addresses was refused
  time wake_at_ = time::max(), report_at_{0}, quiet_from_{0};
  std::uint64_t commit_at_tick_ = 0;
  bool is_settle_posted_ = false;
  std::uint64_t exception_count_ = 0;
  restart_backoff backoff_;

  // These are rebuilt from the log.
  member_table table_;
  std::uint64_t applied_ = 0;
  std::size_t log_size_ = 0;
  bool have_members_changed_ = false;
  bool is_applying_ = false;  // set while the table and the state machine are in the middle of an entry

  std::vector<node_number> drained_;
  time gives_way_at_{0};
  leader_admission desk_;
  proposal_queue proposals_;
  std::uint64_t ticket_count_ = 0;
  std::vector<removal> removals_;
  std::optional<error> leaves_because_;  // set while this node undoes its own admission
  bool has_told_member_ = false, has_told_current_ = false;

  mutable std::mutex roster_mutex_;  // held to change `roster_`, and by other threads to read it
  std::shared_ptr<const roster> roster_;
};

}  // namespace posthorn::cluster
