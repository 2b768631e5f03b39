// The status of a link as JSON. Nodes exchange the form of /api/links, and RabbitMQ's forms derive from it.
//
// Threads   pure functions.
#pragma once

#include "broker/telemetry/link_reports.hpp"

#include <boost/json/object.hpp>

#include <string_view>

namespace posthorn::http {

[[nodiscard]] boost::json::object link_as_json(const link_report& link, std::string_view node);

// `link` comes from `link_as_json`, possibly on another node. Missing fields become null.
[[nodiscard]] boost::json::object as_shovel_status(const boost::json::value& link);
[[nodiscard]] boost::json::object as_federation_status(const boost::json::value& link);

}  // namespace posthorn::http
