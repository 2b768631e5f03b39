// Paths and queries of URLs, and their escapes.
//
// Threads   pure functions.
#pragma once

#include "base/result.hpp"

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn::http {

// "%2F" → "/". Nothing, when a '%' does not stand before two hexadecimal digits. A '+' is a plus, as in RFC 3986.
[[nodiscard]] std::optional<std::string> percent_decoded(std::string_view text);

// For one segment of a path, or a value of a query: "/" becomes "%2F".
[[nodiscard]] std::string percent_encoded(std::string_view text);

// The segments of a path, each decoded by itself: "/api/queues/%2F/" → api, queues and /. Nothing, when an escape is
// wrong.
[[nodiscard]] std::optional<std::vector<std::string>> path_segments(std::string_view path);

using query_parameters = std::vector<std::pair<std::string, std::string>>;

// "path=%2Fvhosts&depth=2" → path and depth, in this order, decoded. `refused`: an escape is wrong.
[[nodiscard]] result<query_parameters> parse_query(std::string_view query);

// Gives the first value of this parameter, decoded as far as it can be; nothing: the query lacks it.
[[nodiscard]] std::optional<std::string> parameter_in(std::string_view query, std::string_view name);

// The value of a parameter that has to be a number in these bounds; else `refused`, with a text that names the parameter.
[[nodiscard]] result<std::size_t> whole_number(std::string_view name, std::string_view value, std::size_t min,
                                               std::size_t max);

}  // namespace posthorn::http
