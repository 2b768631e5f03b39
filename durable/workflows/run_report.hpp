// Describes a run and its steps in JSON, for operators. docs/reference/http.md lists the fields.
//
// Threads   the handler's.
#pragma once

#include "durable/turns/turn.hpp"

#include <span>
#include <string>

namespace posthorn::workflows {

// `query` is the body of a `requests::steps_type`. Throws `turn_error` if there is no such run.
[[nodiscard]] std::string report_of_run(raw_turn& turn, std::span<const std::byte> query);
// Returns the text field of this name in a JSON object, or an empty text.
[[nodiscard]] std::string text_field(std::span<const std::byte> body, std::string_view name);
// Returns the field "step", or 0 if there is none. Throws `unreadable_message` if it is not the number of a step.
[[nodiscard]] std::uint32_t step_field(std::span<const std::byte> body);

}  // namespace posthorn::workflows
