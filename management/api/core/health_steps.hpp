// Lowers the resolution of the overview's history, for GET /api/health/history?step=MS.
//
// Threads   pure functions.
#pragma once

#include "base/result.hpp"

#include <boost/json/object.hpp>
#include <boost/json/value.hpp>

#include <cstdint>
#include <string_view>
#include <vector>

namespace posthorn::http {

// Returns 0 if the query has no step.
[[nodiscard]] result<std::int64_t> health_step_in(std::string_view query);

// Takes the columns of each node, which may be in steps already. The result has one sample for each step in which a
// node was running. It is the sum of the nodes' means, and has the time of their last sample.
[[nodiscard]] boost::json::object health_in_steps(const std::vector<boost::json::value>& nodes,
                                                  std::int64_t step_ms);

}  // namespace posthorn::http
