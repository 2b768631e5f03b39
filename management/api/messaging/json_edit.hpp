// Edits one field of a JSON document and leaves every other byte unchanged. Parsing and reserializing would
// round numbers, and reformat numbers and strings. Fields are addressed by JSON pointers (RFC 6901).
//
// Threads   pure functions.
#pragma once

#include "base/result.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace posthorn::http {

// Returns the field's value verbatim, or nullopt if `text` is not JSON or lacks the field.
[[nodiscard]] std::optional<std::string_view> json_text_at(std::string_view text, std::string_view pointer);

// Sets the field to `value`, which is JSON, or removes it if `value` is nullopt. A missing field is added to
// its parent object, but a missing parent is not created.
[[nodiscard]] result<void> edit_json(std::string& text, std::string_view pointer,
                                     const std::optional<std::string>& value);

// Escapes a name as one segment of a pointer: "a/b" becomes "/a~1b".
[[nodiscard]] std::string pointer_step(std::string_view name);

}  // namespace posthorn::http
