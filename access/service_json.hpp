// The JSON forms of manifests and stored services, as records and definitions files have them.
//
// Threads   pure functions.
// Errors    `refused`, with the place and a remedy.
#pragma once

#include "access/service_manifest.hpp"

#include <boost/json/object.hpp>
#include <boost/json/value.hpp>

namespace posthorn {

// Reads a manifest, and checks it. Its kinds are sorted by name.
[[nodiscard]] result<service_manifest> read_manifest(const boost::json::value& from);
// Leaves out what has its default.
[[nodiscard]] boost::json::object manifest_as_json(const service_manifest& manifest);
// Ignores the defaults in JSON Schemas. A computed default differs in each process.
[[nodiscard]] bool is_same_release(const service_manifest& a, const service_manifest& b);

[[nodiscard]] result<stored_service> read_service(const boost::json::value& from);
[[nodiscard]] boost::json::object service_as_json(const stored_service& service);

}  // namespace posthorn
