// The Raft groups of durable actors, and which of them this node leads. `actor_registry` implements it.
//
// Threads   any.
#pragma once

#include "broker/node_context.hpp"

#include <functional>
#include <map>
#include <memory>
#include <string_view>
#include <vector>

namespace posthorn {

class led_shards {
public:
  // The name is that of an actor, or of a kind, which stands for any of its shards. Returns 0 if the kind is not
  // replicated.
  [[nodiscard]] virtual group_id group_of(std::string_view name) const = 0;
  // Returns null if this node does not lead the group.
  [[nodiscard]] virtual std::shared_ptr<journal> lead_of(group_id group) const = 0;
  // Returns the journals of the groups that this node leads, and of which this program has kinds.
  [[nodiscard]] virtual std::map<group_id, std::shared_ptr<journal>> leads_with_kinds() const = 0;
  // Returns a test for the paths of the actors in these groups.
  [[nodiscard]] virtual std::function<bool(std::string_view)> is_in(
      const std::vector<group_id>& groups) const = 0;

protected:
  ~led_shards() = default;
};

[[nodiscard]] const led_shards& shards_of(const node_context& node) noexcept;

}  // namespace posthorn
