// The shape of a Cap'n Proto message: a tree of structs and lists, which is not deeper than whoever reads it can go.
//
// Cap'n Proto writes any depth, and reads with limits. So what the node writes is looked at first (turns, clients, the test
// kit), and what it reads was looked at once: readers of such a message need no limits any more, and a handler may ask for
// the same list as often as it likes.
//
// Threads   any.
#pragma once

#include "base/result.hpp"

#include <cstddef>
#include <span>
#include <string_view>

namespace posthorn {

// Structs and lists that stand one inside of the other, with the root; a list of structs makes two. Copying and comparing
// them takes a part of the thread's stack for each.
inline constexpr std::size_t nesting_max = 1000;
// Objects and arrays of JSON, which takes more of the stack.
inline constexpr std::size_t json_nesting_max = 500;

// Looks at all of a flat message, once. The error says what is wrong, as a predicate of the message: it is nested deeper
// than `levels_max`, leads outside of its bytes, or to the same bytes so often that a few of them become gigabytes.
[[nodiscard]] result<void> check_tree(std::span<const std::byte> flat, std::size_t levels_max = nesting_max);

// Returns true for a small, valid message of one struct, whose only pointers are to texts and data. Most messages and
// states are such. This saves `check_tree` about 600 instructions, three times in each turn.
[[nodiscard]] bool is_shallow_struct(std::span<const std::byte> flat) noexcept;

// Like `check_tree`, for the depth of a text that is JSON.
[[nodiscard]] result<void> check_json_depth(std::string_view json);

}  // namespace posthorn
