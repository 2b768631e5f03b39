// Describes the routes for applications as an OpenAPI 3.1 document. Its schemas are the JSON that
// capnp::JsonCodec writes for each message, or those of a worker's manifest.
//
// Threads   pure functions.
#pragma once

#include "management/views/durable_view.hpp"

#include <boost/json/object.hpp>

#include <string>
#include <vector>

namespace posthorn::http {

// `path_prefix` is what clients put before /actors. A struct is the component "KIND.Name".
[[nodiscard]] boost::json::object openapi_of(const std::vector<kind_description>& kinds,
                                             const std::string& path_prefix);

// Adds the paths and schemas that `document` lacks from the document of another node.
void merge_openapi(boost::json::object& document, const boost::json::value& other);
// Merges `routes`, whose operations get the tag, the parameter {name}, and responses with the schema in their "returns".
[[nodiscard]] boost::json::object with_named_routes(boost::json::object document, std::string_view routes,
                                                    const char* tag);

}  // namespace posthorn::http
