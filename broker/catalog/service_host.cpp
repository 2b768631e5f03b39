#include "broker/catalog/service_host.hpp"

#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/node_context.hpp"
#include "persist/store.hpp"

namespace posthorn {
namespace {

// A member of 0.4 cannot read a call limit that has an owner.
result<boost::json::object> check_definition_for_0_4(std::string_view kind, std::string_view name,
                                                     const boost::json::object& given,
                                                     const boost::json::object* present) {
  auto checked = check_builtin_definition(kind, name, given, present);
  if (checked && kind == limit_kind && checked->contains("owner"))
    return refused(node_context::needs_upgrade("a call limit with an owner").text);
  return checked;
}

}  // namespace

void set_service_host(const node_context& node, access_command& command) {
  service_host* found = nullptr;
  std::visit(
      [&](auto& one) {
        if constexpr (requires { one.host; }) found = &one.host;
      },
      command);
  if (found == nullptr) return;
  auto& host = *found;
  host.supports_controls = node.members_support_controls();
  host.supports_capnp_kinds = node.members_support_capnp_kinds();
  host.supports_0_5 = node.members_support_0_5();
  host.date = node.clock.date();
  host.check_definition = node.members_support_0_5() ? check_builtin_definition : check_definition_for_0_4;
  if (node.others != nullptr) host.home = node.number;
  host.supports_workers = node.members_support_workers();
  host.has_kind = [&node](const std::string& kind) {
    const auto stored = node.store.actor_paths(actor_directory::path_of(kind) + '/', "", 1);
    if (!stored) node.on_store_failure("cannot read the actors from the store: " + stored.error().text);
    return !stored->empty() || node.durable->has_kind(kind);
  };
}

}  // namespace posthorn
