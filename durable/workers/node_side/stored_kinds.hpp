// Builds kinds of actors from the manifests in the catalog.
//
// Threads   pure functions.
#pragma once

#include "durable/kinds/actor_kind.hpp"

namespace posthorn {
class access_registry;
class service_schemas;
}  // namespace posthorn

namespace posthorn::workers {

// `name` must be one of `access.worker_kinds()`. Returns `present`, which may be null, if that is still up to date.
[[nodiscard]] std::shared_ptr<const actor_kind> make_stored_kind(const access_registry& access,
                                                                 const std::string& name,
                                                                 std::shared_ptr<const actor_kind> present);
// Returns the schemas of all releases. The older service comes first, and within it the current release.
[[nodiscard]] std::vector<std::shared_ptr<const service_schemas>> stored_schemas(
    const access_registry& access);

}  // namespace posthorn::workers
