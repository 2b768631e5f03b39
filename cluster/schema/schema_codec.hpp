// Serializes and parses the changes and snapshots of the cluster metadata (shared_schema.capnp). Equal
// schemas produce equal bytes.
//
// Errors    `corrupted`: the bytes are damaged, or of a later version.
// Threads   plain functions.
#pragma once

#include "cluster/schema/schema.hpp"

#include <string>
#include <string_view>

namespace posthorn::cluster {

[[nodiscard]] std::string encode_change(const schema_change& change);
[[nodiscard]] result<schema_change> decode_change(std::string_view bytes);

[[nodiscard]] std::string encode_schema(const schema& value);
[[nodiscard]] result<schema> decode_schema(std::string_view bytes);

}  // namespace posthorn::cluster
