// The other members as a node's journal groups see them: which are reachable, the condition of each, and the
// Raft messages queued for it.
//
// Threads   the cluster's.
#pragma once

#include "cluster/consensus/schema_group.hpp"
#include "cluster/groups/group_frames.hpp"
#include "cluster/groups/journal_groups.hpp"

#include <array>
#include <map>
#include <set>

namespace posthorn::cluster {

// All groups of a node send their heartbeats on the same tick, three times per lease unless it is quiet.
inline constexpr std::chrono::milliseconds group_tick{50}, group_silence_max{1000};
// A leader's lease has the first length on a fast network.
inline constexpr std::chrono::milliseconds lease_time_min{150}, lease_time_max{5000};
// Work that has waited this long for other nodes is listed as a problem.
inline constexpr std::chrono::seconds stall_time{20};

class group_peers {
public:
  using time = std::chrono::milliseconds;

  group_peers(links& network, store_id self) : network_{network}, self_{self} {}

  // A clock that excludes the time in which the node was paused. It measures silence, but never a lease.
  time awake_time();
  // Returns the `awake_time` at which the node started, or last resumed after a pause of at least an election
  // timeout.
  time back_at();
  // Returns true if the node has had three long pauses in the last ten seconds.
  [[nodiscard]] bool is_starved() const;
  // The node may sleep this long without being paused.
  void set_tick(time interval) noexcept { tick_ = interval; }

  void set_roster(std::shared_ptr<const roster> all) { roster_ = std::move(all); }
  [[nodiscard]] const roster& members() const noexcept { return *roster_; }
  [[nodiscard]] store_id self() const noexcept { return self_; }
  // For a non-member, `number_of` returns nullopt and `store_of` returns 0.
  [[nodiscard]] std::optional<node_number> number_of(store_id store) const noexcept;
  [[nodiscard]] store_id store_of(node_number number) const noexcept;
  [[nodiscard]] bool is_standby(store_id store) const noexcept;

  [[nodiscard]] std::string name_of(store_id store) const;
  void set_standings(std::map<node_number, node_standing> all) { standings_ = std::move(all); }
  [[nodiscard]] const node_standing& standing_of(store_id store) const;
  // Returns true if the node may be given work: it is reachable, has free space, and is not stopping, leaving
  // or drained.
  [[nodiscard]] bool is_fit(store_id store) const;

  void on_up(node_number node);
  void on_down(node_number node) { up_.erase(node); }
  // Returns true if the node was considered lost until now, or if its condition has changed.
  bool on_frame(node_number from, const groups_frame& what);
  void lose(node_number node);
  // Returns the nodes that have been silent for too long and are not yet marked as lost.
  [[nodiscard]] std::vector<node_number> newly_silent();
  // Returns true if a node that is not yet lost has missed a heartbeat.
  [[nodiscard]] bool is_any_overdue();
  void excuse_silence();

  // After this node starts or resumes, it gives the others an election timeout to connect, and returns true
  // meanwhile.
  [[nodiscard]] bool hears(node_number node) const;
  [[nodiscard]] bool hears(store_id store) const;
  // Returns true if frames arrive in both directions.
  [[nodiscard]] bool reaches(store_id store) const;
  [[nodiscard]] bool has_room(store_id store) const;
  [[nodiscard]] node_condition condition_of(store_id store) const;
  [[nodiscard]] std::uint64_t last_sent_at(store_id store) const;
  // Returns true if the condition has changed.
  bool set_condition(node_condition own) { return std::exchange(own_, own) != own; }

  // Returns the median of the last measurements, so a single pause does not count. It is 0 for a node that is not
  // reached.
  [[nodiscard]] time round_trip_to(store_id store) const;
  // Leaves out the voters that are not reached, and those for which `answers` returns false.
  [[nodiscard]] time round_trip_to_majority(const replica_set& replicas,
                                            const std::function<bool(store_id)>& answers = {}) const;
  // Returns how long the node's log has recently taken for a write.
  [[nodiscard]] time write_time_of(store_id store) const;
  void set_write_time(time own) noexcept { write_time_ = own; }
  // Returns the times of the slowest other members that are reached, except for standbys.
  [[nodiscard]] cluster_pace pace() const;

  // Every frame names the groups whose replicas are damaged on its sender.
  void set_damaged(std::vector<group_id> own) { own_damaged_ = std::move(own); }
  [[nodiscard]] bool is_damaged(store_id store, group_id group) const;
  // Sends the check to all nodes with the next frame.
  void tell_check(const replica_check& check);

  void add(group_note sent);
  // These two commands are sent with the next claims.
  void ask_all_to_spread();
  void tell_placed(node_number node, group_id group);
  // Sends one frame to each node that has notes queued. With `claims`, sends one to every node.
  void flush(const std::optional<std::vector<leader_claim>>& claims = std::nullopt);
  void send(store_id to, const copy_frame& what);
  [[nodiscard]] bool has_room_for_copies(store_id other) const;

private:
  struct neighbour {
    time heard_at{0};
    bool is_lost = false, misses_us = false;
    std::uint64_t last_sent_at = 0;
    node_condition condition{};
    std::vector<group_note> waiting{};
    spread_orders orders{};
    std::vector<group_id> damaged{};
    std::vector<replica_check> checks{};  // wait to be sent
    time arrived_at{0}, measured_at{0};   // by `links::now`
    std::array<time, 7> round_trips{};
    time round_trip{0}, write_time{0};

    void measure(time sample, time now);
  };
  [[nodiscard]] const neighbour* find(store_id store) const;

  links& network_;
  store_id self_;
  std::shared_ptr<const roster> roster_ = std::make_shared<const roster>();
  std::map<node_number, neighbour> up_;
  std::set<node_number> met_;  // these have come up since `back_at_`
  node_condition own_;
  time write_time_{0};
  std::array<time, 3> pause_ends_{};  // by `links::now`; the oldest comes first
  std::vector<group_id> own_damaged_;
  std::map<node_number, node_standing> standings_;
  time looked_at_{0}, awake_{0}, back_at_{0}, tick_ = group_tick;
};

}  // namespace posthorn::cluster
