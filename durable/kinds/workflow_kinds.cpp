#include "durable/kinds/workflow_kinds.hpp"

#include "broker/node_context.hpp"
#include "durable/kinds/kind_table.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

namespace posthorn {

std::optional<bool> is_workflow_kind(const node_context& node, std::string_view kind) {
  // A thread may serve several nodes, and a later registry could have the address of an earlier one.
  struct known_kinds {
    std::weak_ptr<const actor_registry> registry;
    std::uint64_t version = 0;
    std::map<std::string, bool, std::less<>> is_workflow;
  };
  thread_local known_kinds known;
  const auto version = kinds_of(node).kinds_version();
  if (known.version != version || known.registry.owner_before(node.actors) ||
      node.actors.owner_before(known.registry))
    known = {node.actors, version, {}};
  if (const auto cached = known.is_workflow.find(kind); cached != known.is_workflow.end())
    return cached->second;
  const auto found = kinds_of(node).find_kind(kind);
  if (!found) return std::nullopt;
  known.is_workflow.emplace(kind, found->is_workflow);
  return found->is_workflow;
}

}  // namespace posthorn
