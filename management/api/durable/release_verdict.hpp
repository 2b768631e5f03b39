// Decides whether the workers of a release can be stopped. It says yes only if the reports of all nodes prove it.
//
// Threads   a pure function.
#pragma once

#include "access/access_registry.hpp"
#include "management/api/durable/service_parts.hpp"

#include <cstdint>
#include <optional>
#include <string>

namespace posthorn::http {

struct release_verdict {
  std::optional<bool> can_stop;  // nullopt if it is unknown
  std::string reason;
  std::optional<std::uint64_t> open_runs{};  // nullopt unless all runs were counted
};

[[nodiscard]] release_verdict judge_release(const access_registry& access, const stored_service& service,
                                            const std::string& release, const service_parts& all);

}  // namespace posthorn::http
