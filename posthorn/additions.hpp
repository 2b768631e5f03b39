// What a node registers for the kinds, activities, workflows, services and routers that are added to it.
#pragma once

#include "posthorn/standard.hpp"

#include "base/result.hpp"
#include "durable/kinds/actor_kind.hpp"
#include "durable/kinds/router_definition.hpp"

#include <memory>
#include <optional>
#include <vector>

namespace posthorn::detail {

struct additions {
  std::vector<std::shared_ptr<const actor_kind>> kinds;
  std::vector<router_definition> routers;  // they are added after the kinds
  std::optional<error> failure;
  bool is_for_service = false;
};

// The failure of `strict(false)`.
[[nodiscard]] inline error not_strict() { return refused("every service is strict: remove the option"); }

// Each type that can be added has an overload of `add_to` in this namespace.
template <class Part>
concept addable = requires(additions& to, const Part& part) {
  add_to(to, part);
};

template <class... Parts>
[[nodiscard]] additions collect(const Parts&... parts) {
  additions out;
  (add_to(out, parts), ...);
  return out;
}

}  // namespace posthorn::detail
