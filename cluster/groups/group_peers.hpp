// The other members as a node's journal groups see them: who is heard, how each is doing, and the notes that wait for it.
//
// Threads   the cluster's.
#pragma once

#include "cluster/consensus/schema_group.hpp"
#include "cluster/groups/group_frames.hpp"

#include <map>
#include <set>

namespace posthorn::cluster {

// All groups of a node send their heartbeats on one tick, three times in a lease.
inline constexpr std::chrono::milliseconds group_tick{50}, group_silence_max{1000};

class group_peers {
public:
  using time = std::chrono::milliseconds;

  group_peers(links& network, store_id self) : network_{network}, self_{self} {}

  // This clock leaves out the time in which the node stood still. Silence is measured by it, and a lease never is.
  time awake_time();
  // The node started at this time of that clock, or last went on after it had stood still for the time of an election.
  time back_at();

  void set_roster(std::shared_ptr<const roster> all) { roster_ = std::move(all); }
  [[nodiscard]] const roster& members() const noexcept { return *roster_; }
  [[nodiscard]] store_id self() const noexcept { return self_; }
  // These two give nothing and 0 for one that is no member.
  [[nodiscard]] std::optional<node_number> number_of(store_id store) const noexcept;
  [[nodiscard]] store_id store_of(node_number number) const noexcept;
  [[nodiscard]] bool is_standby(store_id store) const noexcept;

  [[nodiscard]] std::string name_of(store_id store) const;
  void set_standings(std::map<node_number, node_standing> all) { standings_ = std::move(all); }
  [[nodiscard]] const node_standing& standing_of(store_id store) const;
  // The node may be given work: it is reached, has room, and neither stops nor leaves nor is drained.
  [[nodiscard]] bool is_fit(store_id store) const;

  void on_up(node_number node);
  void on_down(node_number node) { up_.erase(node); }
  // Returns whether the node is heard anew, or its condition has changed.
  bool on_frame(node_number from, const groups_frame& what);
  void lose(node_number node);
  // These are not lost yet, and have been silent for too long.
  [[nodiscard]] std::vector<node_number> newly_silent();
  void excuse_silence();

  // A node that is just back gives the others the time of an election to connect.
  [[nodiscard]] bool hears(node_number node) const;
  [[nodiscard]] bool hears(store_id store) const;
  // Each of the two hears the other.
  [[nodiscard]] bool reaches(store_id store) const;
  [[nodiscard]] bool has_room(store_id store) const;
  [[nodiscard]] node_condition condition_of(store_id store) const;
  [[nodiscard]] std::uint64_t last_sent_at(store_id store) const;
  // Returns whether that is news.
  bool set_condition(node_condition own) { return std::exchange(own_, own) != own; }

  // Every frame names the groups whose replicas are damaged on its sender.
  void set_damaged(std::vector<group_id> own) { own_damaged_ = std::move(own); }
  [[nodiscard]] bool is_damaged(store_id store, group_id group) const;
  // All nodes get it with the next frame.
  void tell_check(const replica_check& check);

  void add(group_note sent);
  // These two go with the next claims.
  void ask_all_to_spread();
  void tell_placed(node_number node, group_id group);
  // Sends one frame to each node for which notes wait; with claims, to all.
  void flush(const std::optional<std::vector<leader_claim>>& claims = std::nullopt);
  void send(store_id to, const copy_frame& what);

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
  };
  [[nodiscard]] const neighbour* find(store_id store) const;

  links& network_;
  store_id self_;
  std::shared_ptr<const roster> roster_ = std::make_shared<const roster>();
  std::map<node_number, neighbour> up_;
  std::set<node_number> met_;  // these have come up since `back_at_`
  node_condition own_;
  std::vector<group_id> own_damaged_;
  std::map<node_number, node_standing> standings_;
  time looked_at_{0}, awake_{0}, back_at_{0};
};

}  // namespace posthorn::cluster
