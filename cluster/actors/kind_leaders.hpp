// Moves the leadership of a journal group to a node whose program can run the group's durable actors.
//
// Each node announces its actor kinds and their versions to the others, and each leader follows
// cluster/groups/leader_choice.hpp. The nodes that have any of a group's kinds are preferred as its voters.
// Every node has the kinds of workers, so these are not announced, and a deploy moves no leadership. A node that
// also has them in its program is preferred.
//
// Threads   the cluster's.
#pragma once

#include "access/group_record.hpp"
#include "cluster/actors/actor_session.hpp"
#include "cluster/groups/journal_groups.hpp"
#include "cluster/groups/leader_choice.hpp"

#include <map>
#include <optional>
#include <string>
#include <vector>

namespace posthorn::cluster {

class kind_leaders {
public:
  kind_leaders(std::shared_ptr<actor_network> network, journal_groups& groups)
      : network_{std::move(network)}, groups_{groups} {}

  void on_lead_begun(group_id group, std::uint64_t epoch);
  void on_lead_ended(group_id group) { leads_.erase(group); }
  void on_own_kinds();
  // This node can run a singleton, which counts as a kind here.
  void add_singleton(const std::string& kind) {
    singletons_.push_back(kind);
    on_own_kinds();
  }
  void on_kinds(const actor_session& from, wire::PlainFrame::Reader announced);
  // An actor of the group has a state of this schema version, which this node's program cannot read.
  void on_newer_state(group_id group, const std::string& kind, std::uint64_t version);
  void on_up(actor_session& with) const { tell(with); }
  void on_down(const actor_session& with) {
    if (others_.erase(with.peer()) != 0) look();
  }
  // The program is stopping, so this node must not be given leadership any more.
  void close();

private:
  struct lead {
    bool is_first = false;  // the group was just founded
    std::map<std::string, std::uint64_t> newer_states{};
    std::optional<std::chrono::milliseconds> lacks_since{};
    bool is_handed_over = false;  // a leadership transfer is pending
  };

  void tell(actor_session& whom) const;
  void on_programs_changed();
  void look();
  // Returns true if another node may become the better leader without a new announcement.
  bool look_at(const group_record& group, const group_figures& figures, lead& own);
  void transfer(group_id group, leader_choice to);
  [[nodiscard]] std::vector<leader_candidate> candidates_for(const group_record& group,
                                                             const group_figures& figures) const;
  [[nodiscard]] bool is_shard_target(group_id shard, node_number leader, node_number target) const;

  const std::shared_ptr<actor_network> network_;
  journal_groups& groups_;
  std::vector<std::string> singletons_;
  program_kinds own_;
  std::map<node_number, program_kinds> others_;
  std::map<group_id, lead> leads_;
  bool is_armed_ = false, is_closed_ = false;
};

}  // namespace posthorn::cluster
