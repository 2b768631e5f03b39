#include "broker/catalog/service_host.hpp"

#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/node_context.hpp"
#include "persist/store.hpp"

namespace posthorn {

void set_service_host(const node_context& node, access_command& command) {
  service_host* found = nullptr;
  std::visit(
      [&](auto& one) {
        if constexpr (requires { one.host; }) found = &one.host;
      },
      command);
  if (found == nullptr) return;
  auto& host = *found;
  host.date = node.clock.date();
  host.check_definition = check_builtin_definition;
  if (node.others != nullptr) host.home = node.number;
  host.has_kind = [&node](const std::string& kind) {
    const auto stored = node.store.actor_paths(actor_directory::path_of(kind) + '/', "", 1);
    if (!stored) node.on_store_failure("cannot read the actors from the store: " + stored.error().text);
    return !stored->empty() || node.durable->has_kind(kind);
  };
}

}  // namespace posthorn
