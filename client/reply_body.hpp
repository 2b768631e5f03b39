// Decodes the reply to a call of a C++ client.
//
// Threads   any.
#pragma once

#include "base/result.hpp"
#include "durable/workers/protocol/item.hpp"

#include <capnp/schema.h>

#include <optional>

namespace posthorn::workers {

// Returns a flat message if there is a schema, and otherwise the body as it is. Returns `corrupted` for a reply of
// another type.
[[nodiscard]] result<std::string> body_of_reply(const result<item>& reply, const std::string& from,
                                                const std::optional<capnp::StructSchema>& schema);

}  // namespace posthorn::workers
