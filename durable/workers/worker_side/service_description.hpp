// Describes the C++ definitions of a service to the node that they are served for.
//
// Threads   any.
#pragma once

#include "access/service_manifest.hpp"
#include "durable/kinds/actor_kind.hpp"

#include <memory>
#include <span>
#include <string>

namespace posthorn::workers {

// `kinds` are those of one `service`. Returns `refused` if one has a name or a setting that a manifest cannot carry.
[[nodiscard]] result<service_manifest> describe_service(
    std::span<const std::shared_ptr<const actor_kind>> kinds, std::string release);

}  // namespace posthorn::workers
