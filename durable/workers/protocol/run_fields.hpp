// The fields of a run's entries that both the node and a C++ worker read.
//
// Threads   plain values.
// Errors    `invalid_item`.
#pragma once

#include "durable/workers/protocol/item.hpp"
#include "durable/workflows/step.hpp"

namespace posthorn::workers {

[[nodiscard]] workflows::step_kind step_kind_in(const fields& entry);
// Returns 0 if the field is missing.
[[nodiscard]] std::uint64_t type_id_in(const fields& from, std::string_view field);
// Returns a Cap'n Proto struct that is safe to read.
[[nodiscard]] workflows::value_ptr flat_message_in(const fields& from, std::string_view field = "body",
                                                   std::string_view type_field = "typeId");
// Also accepts a plain value, whose type is 0.
[[nodiscard]] workflows::value_ptr recorded_value_in(const fields& from, std::string_view field = "body",
                                                     std::string_view type_field = "typeId");

}  // namespace posthorn::workers
