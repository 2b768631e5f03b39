// Gives a program access to the actors of other nodes, and serves the requests of the programs on those
// nodes. posthorn/node.hpp is the typed API, and docs/supervision.md lists the guarantees. Messages for
// durable actors go through cluster/failover instead.
//
// A path may name a node: "mq2:/user/workers/parser".
//
// Ownership   shared with the links.
// Threads     any but the cluster's. `find`, `state` and `names` wait for other nodes.
#pragma once

#include "actors/event_bus.hpp"
#include "actors/plain_actors.hpp"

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
  [[nodiscard]] virtual result<void> offer(const std::string& name, actor_starter starter) = 0;

  // These two query durable actors through the leaders of their groups. They wait a few seconds if a group
  // has no leader.
  [[nodiscard]] virtual result<std::optional<actor_state>> state(std::string_view name) = 0;
  [[nodiscard]] virtual result<std::vector<std::string>> names(std::string_view prefix,
                                                               std::string_view after,
                                                               std::size_t count_max) = 0;
};

}  // namespace cluster
}  // namespace posthorn
