// Reads the JSON Schemas of a worker's manifest. The node does not validate messages with them: the worker does.
//
// Threads   pure functions.
#pragma once

#include <boost/json/object.hpp>

#include <string>
#include <string_view>

namespace posthorn::http {

// Returns the properties in the format of durable/encoding/schema_fields.hpp, or "null" if the schema lists none.
// docs/reference/http.md has the further keys of such a field.
[[nodiscard]] std::string fields_of_json_schema(std::string_view schema);

// Returns the schema for use at `place` in another document, such as "#/components/schemas/stock.add".
// Its references to its own parts are adjusted.
[[nodiscard]] boost::json::object embedded_json_schema(std::string_view schema, const std::string& place);

}  // namespace posthorn::http
