// The type trailer: white space after a JSON value, in which an SDK records the types that JSON lacks (ADR 50).
// docs/internals/worker-protocol.md has its form.
//
// Threads   pure functions. They accept any bytes.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

inline constexpr std::size_t type_trailer_depth_max = 500;

// Returns the body without its trailer. Other white space stays.
[[nodiscard]] std::string_view without_type_trailer(std::string_view body);
// `value` points into `json`. Returns it together with the trailer that follows it there, if there is one.
[[nodiscard]] std::string_view with_following_trailer(std::string_view json, std::string_view value);

// Returns the JSON in the body's trailer, on one line. Returns nullopt unless that is a valid object.
[[nodiscard]] std::optional<std::string> types_in_trailer(std::string_view body);
// Returns the trailer that contains this JSON.
[[nodiscard]] std::string type_trailer_of(std::string_view types);

}  // namespace posthorn
