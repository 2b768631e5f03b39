// Changes one field of a JSON text, and leaves every other octet as it is: a parser and a printer would round numbers, and
// spell them and the strings otherwise. Fields are named by pointers (RFC 6901).
//
// Threads   pure functions.
#pragma once

#include "base/result.hpp"

#include <optional>
#include <string>
#include <string_view>

namespace posthorn::http {

// Gives the field's value as it is written there. Nothing: the text is no JSON, or lacks the field.
[[nodiscard]] std::optional<std::string_view> json_text_at(std::string_view text, std::string_view pointer);

// Sets the field to `value`, which is JSON, or removes it. A field that is missing is added to its object, but no object is
// made for it.
[[nodiscard]] result<void> edit_json(std::string& text, std::string_view pointer,
                                     const std::optional<std::string>& value);

// Writes a name as one step of a pointer: "a/b" becomes "/a~1b".
[[nodiscard]] std::string pointer_step(std::string_view name);

}  // namespace posthorn::http
