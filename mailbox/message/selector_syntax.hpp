// The syntax tree of a message selector, and its parser.
//
// Threads   plain values.
#pragma once

#include "base/result.hpp"

#include <cstdint>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace posthorn {

// ActiveMQ's clients ask for the conversion of strings with this prefix. It is always on here.
inline constexpr std::string_view selector_conversion_prefix = "convert_string_expressions:";

// `monostate` is SQL's NULL, which is also the truth value "unknown".
using selector_value = std::variant<std::monostate, bool, std::int64_t, double, std::string_view>;

// A chain such as `a OR b OR c` is one node, so only nesting makes the tree deeper.
struct selector_node {
  enum class kind : std::uint8_t {
    constant,    // `value`, which is not a string
    string,      // `text`
    identifier,  // `text`
    any_of,
    all_of,
    negation,
    arithmetic,  // `text` contains one operator for each operand after the first
    comparison,  // `text` is the operator
    between,
    in,
    like,  // `text` is the pattern, with a backslash as the escape character
    is_null,
    amqp_sql,  // the operand is written in the SQL of AMQP's filter expressions, as are the following kinds
    header_field,          // `position` in the section
    property_field,        // likewise
    annotation,            // `text`
    application_property,  // `text`
    current_time,
  };

  kind what = kind::constant;
  std::string text{};
  selector_value value{};
  std::vector<selector_node> operands{};
  std::size_t position = 0;
};

[[nodiscard]] result<selector_node> parse_selector_tree(std::string_view text);
// Parses the text that a selector may contain inside `AMQP(...)`.
[[nodiscard]] result<selector_node> parse_amqp_sql_tree(std::string_view text);

// Returns the integer or finite decimal number that is the whole text, or NULL.
[[nodiscard]] selector_value selector_number(std::string_view text) noexcept;
// Compares without regard to case. `keyword` is in upper case.
[[nodiscard]] bool is_selector_keyword(std::string_view text, std::string_view keyword) noexcept;

}  // namespace posthorn
