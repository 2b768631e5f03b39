// Moves the leadership of a journal group to a node whose program can run the group's durable actors.
//
// Each node announces its actor kinds to the others. A leader transfers leadership only to a voter that has
// more of the group's kinds than the leader, so leadership never moves in a cycle. Every node that has any of
// these kinds is made a voter.
//
// Threads   the cluster's.
#pragma once

#include "cluster/actors/actor_session.hpp"
#include "cluster/groups/journal_groups.hpp"

#include <map>
#include <optional>
#include <string>
#include <vector>

namespace posthorn::cluster {

class kind_leaders {
public:
  kind_leaders(std::shared_ptr<actor_network> network, journal_groups& groups)
      : network_{std::move(network)}, groups_{groups} {}

  void on_lead_begun(group_id group);
  void on_lead_ended(group_id group) { leads_.erase(group); }
  void on_own_kinds();
  void on_kinds(const actor_session& from, capnp::List<capnp::Data>::Reader names);
  void on_up(actor_session& with) const { tell(with); }
  void on_down(const actor_session& with) { others_.erase(with.peer()); }
  // The program is stopping, so this node must not be given leadership any more.
  void close();

private:
  using kind_names = std::vector<std::string>;
  struct lead {
    std::optional<std::chrono::milliseconds> lacks_since{};
    bool is_handed_over = false;  // a leadership transfer is pending
  };

  void tell(actor_session& whom) const;
  void look();
  // Returns true if another node has more of the group's kinds than this one.
  bool look_at(group_id group, lead& own);
  [[nodiscard]] std::size_t count_in(group_id group, const kind_names& kinds) const;
  [[nodiscard]] bool can_lead(group_id group, node_number node) const;

  const std::shared_ptr<actor_network> network_;
  journal_groups& groups_;
  kind_names own_;
  std::map<node_number, kind_names> others_;
  std::map<group_id, lead> leads_;
  bool is_armed_ = false, is_closed_ = false;
};

}  // namespace posthorn::cluster
