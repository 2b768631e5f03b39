// Everything that a node answers over HTTP: one table, in management/api/routes.cpp.
#pragma once

#include "management/api/core/route.hpp"

#include <span>

namespace posthorn::http {

[[nodiscard]] std::span<const route> all_routes() noexcept;

}  // namespace posthorn::http
