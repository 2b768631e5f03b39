// Compares the connected workers with a kind's version. durable/workers/dispatcher/service_commands.cpp implements it.
//
// Threads   any.
#pragma once

#include "base/result.hpp"

#include <string>

namespace posthorn {

struct node_context;

// Returns `refused` if workers of a lower version are connected, which could not read migrated states.
[[nodiscard]] result<void> check_worker_versions(const node_context& node, const std::string& kind);

}  // namespace posthorn
