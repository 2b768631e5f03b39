// The JSON form of a kind of durable actor, shared by the management API and `/live`.
#pragma once

#include "management/views/durable_view.hpp"

#include <boost/json/object.hpp>

namespace posthorn::http {

[[nodiscard]] boost::json::object kind_as_json(const kind_summary& kind);

}  // namespace posthorn::http
