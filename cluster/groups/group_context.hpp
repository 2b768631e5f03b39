// State shared by all journal groups of a node.
//
// Threads   the cluster's.
#pragma once

#include "cluster/groups/group_parts.hpp"
#include "cluster/groups/group_peers.hpp"

#include <map>
#include <set>

namespace posthorn::cluster {

struct group_context : group_parts {
  using time = std::chrono::milliseconds;
  using outcome = std::function<void(const result<void>&)>;

  explicit group_context(group_parts with)
      : group_parts{std::move(with)},
        nodes{network, directory->as_opened().store},
        window{settings.in_flight_size_max / 2} {}

  group_peers nodes;
  std::vector<journal_groups::listener> listeners;
  std::map<group_id, std::vector<node_number>> preferred;
  std::map<group_id, std::optional<std::vector<node_number>>> heirs;
  journal_groups::shard_target_rule is_shard_target;
  std::set<group_id> copying;          // groups with an open request for a copy
  std::set<group_id> awaiting_causes;  // These run again after the next write of the log.
  // Schedules the group's work for the next iteration of the event loop.
  std::function<void(group_id)> wake;
  std::vector<group_write> writes;  // written to the log together
  std::size_t window;               // bytes that one group may have in flight to one replica
  bool has_news = false;            // send this node's claims to the others before the next tick

  template <class Event, class... Arguments>
  void tell(Event journal_groups::listener::*event, Arguments... arguments) const {
    for (const auto& one : listeners) {
      if (one.*event) (one.*event)(arguments...);
    }
  }
  void answer(outcome done, result<void> how) const {
    if (done) network.post([told = std::move(done), what = std::move(how)] { told(what); });
  }
  void say(severity level, group_id group, const std::string& what) const {
    if (log) log(level, "group " + std::to_string(group.value) + ": " + what);
  }
  [[nodiscard]] bool has_defect(std::string_view name) const noexcept { return settings.defect == name; }
};

}  // namespace posthorn::cluster
