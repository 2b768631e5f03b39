// Lists and reads durable actors, whether they sleep or not, and gives them commands. `actor_registry` implements it.
//
// Threads   any.
#pragma once

#include "broker/node_context.hpp"
#include "durable/kinds/actor_command.hpp"

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

class stored_actors {
public:
  // Returns up to `count_max` names that begin with `prefix` and follow `after`, in order.
  [[nodiscard]] virtual result<std::vector<std::string>> names(std::string_view prefix,
                                                               std::string_view after,
                                                               std::size_t count_max) const = 0;
  // Returns nullopt if the actor does not exist or is forgotten.
  [[nodiscard]] virtual result<std::optional<actor_state>> state_of(std::string_view name) const = 0;
  // Wakes the actor if needed. The command reports on any thread when its turn is durable.
  virtual void give(std::string_view name, std::shared_ptr<actor_command> command) = 0;
  void order(std::string_view name, order_text::verb what, actor_command::outcome done) {
    give(name, std::make_shared<actor_command>(what, std::move(done)));
  }

protected:
  ~stored_actors() = default;
};

[[nodiscard]] stored_actors& stored_actors_of(const node_context& node) noexcept;

}  // namespace posthorn
