// Decides what of a node's responses goes into a support bundle. A string or an object is included only if its
// field is on a list, so a field that a later release adds is left out.
//
// Threads   pure functions.
#pragma once

#include <boost/json/value.hpp>

#include <string>
#include <string_view>

namespace posthorn {

inline constexpr const char* omitted_mark = "(omitted)";

// Replaces all other values with `omitted_mark`. An error text may quote a message or a secret.
void keep_allowed_fields(boost::json::value& response, bool keeps_error_texts);

// Does the same for the output of `print_config`.
[[nodiscard]] std::string allowed_settings(std::string_view printed);

}  // namespace posthorn
