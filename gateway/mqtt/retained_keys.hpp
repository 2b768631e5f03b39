// The keys of retained messages, and the search for a filter in their byte order. The search skips each range of
// keys that cannot match, so it visits the same levels as a walk through a tree of topics.
//
// A cursor is a string after which the search continues. Filters must be valid.
//
// Threads   pure functions.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace posthorn::mqtt {

[[nodiscard]] std::string retained_key_of(std::string_view topic);

// Returns a cursor that precedes all matching keys.
[[nodiscard]] std::string first_cursor(std::string_view filter);
// Returns `key` if its topic may match, and otherwise a later cursor. Returns nullopt if neither this key nor a
// later one can match.
[[nodiscard]] std::optional<std::string> next_cursor(std::string_view filter, std::string_view key);

}  // namespace posthorn::mqtt
