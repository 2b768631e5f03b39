// Runs the kinds of a service as a worker: posthorn/serve.hpp without its types.
#pragma once

#include "base/result.hpp"
#include "client/worker_settings.hpp"

#include <memory>

namespace posthorn {
struct actor_kind;
}

namespace posthorn::workers {

[[nodiscard]] result<void> serve_kinds(const worker_settings& settings,
                                       const std::vector<std::shared_ptr<const actor_kind>>& kinds);

}  // namespace posthorn::workers
