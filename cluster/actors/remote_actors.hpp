// The actors of the other nodes as a program reaches them, and this node's answers to their programs. posthorn/node.hpp is the
// typed face, and docs/supervision.md says what holds. Messages for durable actors take the way of cluster/failover.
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
  // Called before the links serve.
  static std::shared_ptr<remote_actors> start(links& way, const schema_group& group, journal_groups& groups,
                                              broker& running);
  // Ends the stand-ins and the children of other nodes, and waits for them. Called after the end of the program's own groups,
  // and before the links stop. A second call does nothing.
  virtual void stop() = 0;

  [[nodiscard]] virtual result<actor_reference> find(std::string_view path) = 0;
  virtual subscription watch(event_filter filter, event_bus::callback tell) = 0;
  [[nodiscard]] virtual result<void> offer(const std::string& name, actor_starter starter) = 0;

  // These two are about durable actors, and ask the leaders of their groups. They wait a few seconds for one.
  [[nodiscard]] virtual result<std::optional<actor_state>> state(std::string_view name) = 0;
  [[nodiscard]] virtual result<std::vector<std::string>> names(std::string_view prefix,
                                                               std::string_view after,
                                                               std::size_t count_max) = 0;
};

}  // namespace cluster
}  // namespace posthorn
