// Brings the lead of a journal group to a node whose program can run the group's durable actors.
//
// Each node tells the others which kinds it has. A leader hands over only to a voter that has more of the group's kinds than it
// has itself, so the lead never goes round. Every node that has some of them is given a vote.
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
  // The program ends, and is not to be given a lead any more.
  void close();

private:
  using kind_names = std::vector<std::string>;
  struct lead {
    std::optional<std::chrono::milliseconds> lacks_since{};
    bool is_handed_over = false;  // the answer has not come yet
  };

  void tell(actor_session& whom) const;
  void look();
  // True: a node has more of the group's kinds than this one.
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
