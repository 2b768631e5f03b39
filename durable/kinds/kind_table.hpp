// The kinds of durable actors that this node can run. `actor_registry` implements it.
//
// Threads   any.
#pragma once

#include "broker/node_context.hpp"
#include "durable/kinds/actor_kind.hpp"
#include "durable/kinds/kind_stats.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

namespace posthorn {

class kind_table {
public:
  // Returns null if this program has no kind of this name.
  [[nodiscard]] virtual std::shared_ptr<const actor_kind> find_kind(std::string_view kind) const = 0;
  virtual void each_kind(const std::function<void(const actor_kind&, const kind_stats&)>& visit) const = 0;
  // Grows when a stored kind changes. Its awake actors then get an empty `arrived`, and call `find_kind`.
  [[nodiscard]] virtual std::uint64_t kinds_version() const noexcept = 0;
  // Returns an error if this is the name of an actor whose kind does not handle the type.
  [[nodiscard]] virtual result<void> check_type(std::string_view name, std::string_view type) const = 0;
  // Returns true if the name is that of an actor, and this program does not know that its kind handles the type.
  [[nodiscard]] virtual bool may_lack_handler(std::string_view name, std::string_view type) const = 0;
  // Says why a message by the default exchange has no receiver, and what to do.
  [[nodiscard]] virtual error why_nowhere(std::string_view name) const = 0;
  // Returns the activity's queue in the shard that owns the position, or its router if it is not part of a service.
  [[nodiscard]] virtual std::string address_of_activity(std::string_view activity,
                                                        std::uint32_t position) const = 0;
  // An actor has a state of a newer schema version than its kind.
  virtual void report_newer_state(group_id group, const std::string& kind, std::uint64_t version) const = 0;

protected:
  ~kind_table() = default;
};

[[nodiscard]] const kind_table& kinds_of(const node_context& node) noexcept;

}  // namespace posthorn
