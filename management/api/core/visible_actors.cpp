#include "management/api/core/visible_actors.hpp"

#include "broker/interfaces/internal_actors.hpp"

#include <utility>

namespace posthorn::http {

visible_actors::visible_actors(const user& who, vhost_permissions_ptr permissions)
    : permissions_{who.may_monitor() ? nullptr : std::move(permissions)} {}

bool visible_actors::contains(std::string_view actor) const {
  if (!permissions_) return true;
  if (is_internal_actor(actor)) return false;
  const auto slash = actor.find('/');
  return permissions_->allows(permission::read, actor) ||
         (slash != std::string_view::npos &&
          permissions_->allows(permission::read, actor.substr(0, slash + 1)));
}

std::function<bool(std::string_view)> visible_actors::filter() const {
  if (!permissions_) return nullptr;
  return [all = *this](std::string_view actor) { return all.contains(actor); };
}

bool visible_actors::hides(const topology& where, std::string_view destination) const {
  const auto* const queue = permissions_ ? where.find_queue(destination) : nullptr;
  return queue != nullptr && (*queue)->of_actor && !contains(destination);
}

bool visible_actors::hides(const topology& where, const binding_definition& binding) const {
  return binding.kind == destination_kind::queue && hides(where, binding.destination);
}

std::optional<queue_summary> visible_queue_in_path(const call& asked) {
  auto found = asked.node.broker.show_queue(asked["vhost"], asked["queue"]);
  if (found && found->type == "actor" && !visible_actors{asked}.contains(found->name)) return std::nullopt;
  return found;
}

}  // namespace posthorn::http
