// Gives a program access to the actors of other nodes, and serves the requests of the programs on those
// nodes. posthorn/node.hpp is the typed API, and docs/reference/supervision.md lists the guarantees. Messages
// for durable actors go through cluster/failover instead.
//
// A path may name a node: "mq2:/user/workers/parser".
//
// Ownership   shared with the links.
// Threads     any but the cluster's. Calls with a result may wait for other nodes.
#pragma once

#include "actors/event_bus.hpp"
#include "actors/plain_actors.hpp"
#include "durable/state/history.hpp"

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

class broker;

namespace cluster {

class journal_groups;
class links;
class schema_group;

class remote_actors : public actors_elsewhere {
public:
  // Call it before the links start serving.
  static std::shared_ptr<remote_actors> start(links& way, const schema_group& group, journal_groups& groups,
                                              broker& running);
  // Terminates the proxies and the children hosted for other nodes, and waits for them. Call it after the
  // program's own groups have stopped and before the links stop. A second call does nothing.
  virtual void stop() = 0;

  [[nodiscard]] virtual result<actor_reference> find(std::string_view path) = 0;
  virtual subscription watch(event_filter filter, event_bus::callback tell) = 0;
  [[nodiscard]] result<void> offer(const std::string& name, actor_starter starter) {
    return offer_fenced(name, [start = std::move(starter)](caf::actor_system& system, std::uint64_t) {
      return start(system);
    });
  }
  [[nodiscard]] virtual result<void> offer_fenced(const std::string& name, fenced_starter starter) = 0;

  // These reach durable actors through the leaders of their groups. They wait a few seconds if a group
  // has no leader.
  [[nodiscard]] virtual result<std::optional<actor_state>> state(std::string_view name) = 0;
  [[nodiscard]] result<std::vector<std::string>> names(std::string_view prefix, std::string_view after,
                                                       std::size_t count_max) {
    return select({std::string{prefix}, std::string{after}, count_max});
  }
  // `which` has names instead of paths.
  [[nodiscard]] virtual result<std::vector<std::string>> select(const actor_selection& which) = 0;
  [[nodiscard]] virtual result<std::vector<history_event>> history(std::string_view name, std::uint64_t from,
                                                                   std::size_t count_max) = 0;
  // Returns the names of those that existed: see durable/kinds/forgetting.hpp.
  [[nodiscard]] virtual result<std::vector<std::string>> forget(const std::vector<std::string>& names) = 0;
  // It does not block: see `other_nodes::search_runs`.
  virtual void search_runs(const std::string& node, const std::string& query,
                           const std::function<void(result<std::string>)>& done) = 0;
};

}  // namespace cluster
}  // namespace posthorn
