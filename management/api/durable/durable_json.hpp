// The JSON forms of durable actors and their kinds, shared by the management API and `/live`.
#pragma once

#include "management/api/core/given_values.hpp"
#include "management/views/durable_view.hpp"

#include <boost/json/object.hpp>

namespace posthorn::http {

[[nodiscard]] boost::json::object kind_as_json(const kind_summary& kind);
[[nodiscard]] boost::json::object durable_as_json(const durable_summary& actor);
// Reads `prefix`, `after`, `count` and `first`. The caller has read its own parameters of `given`.
[[nodiscard]] result<durable_range> durable_range_in(given_values& given);

}  // namespace posthorn::http
