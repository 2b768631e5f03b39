// The durable actors whose names a user may see. As in RabbitMQ, any management tag shows all queues and bindings of
// the user's virtual hosts. Actors appear among them, but their ids are application data, such as a customer's address.
// So an actor needs the tag `monitoring`, or read permission on its name or on "KIND/".
//
// Threads   a plain value.
#pragma once

#include "access/permissions.hpp"
#include "access/user.hpp"
#include "mailbox/routing/topology.hpp"
#include "management/api/core/call.hpp"

#include <functional>
#include <optional>
#include <string_view>

namespace posthorn::http {

class visible_actors {
public:
  // `permissions` are those in the virtual host "/".
  visible_actors(const user& who, vhost_permissions_ptr permissions);
  explicit visible_actors(const call& asked) : visible_actors{*asked.who, asked.permissions("/")} {}

  [[nodiscard]] bool contains(std::string_view actor) const;
  // Returns `contains` for `broker_view::range`, or null if the user sees all actors.
  [[nodiscard]] std::function<bool(std::string_view actor)> filter() const;

  // These return true if the destination is an actor that the user may not see. They never hide a queue or an exchange.
  [[nodiscard]] bool hides(const topology& where, std::string_view destination) const;
  [[nodiscard]] bool hides(const topology& where, const binding_definition& binding) const;

private:
  vhost_permissions_ptr permissions_;  // null if the user sees all actors
};

// Returns the queue or actor that the path names, or nullopt if it does not exist or the user may not see it.
[[nodiscard]] std::optional<queue_summary> visible_queue_in_path(const call& asked);

}  // namespace posthorn::http
