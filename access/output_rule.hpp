// The limits of an output, which is a log of JSON values that an actor or a run appends to: docs/services/live.md.
//
// Threads   plain values.
#pragma once

#include "base/result.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

namespace posthorn {

struct output_rule {
  static constexpr std::size_t count_max = 64, name_size_max = 32;
  static constexpr std::size_t value_size_max = std::size_t{256} << 10U, value_depth_max = 32;

  std::int64_t keep = 0;                          // in milliseconds; 0: as long as the actor or the run
  std::int64_t size_max = std::int64_t{8} << 20;  // in bytes; the oldest values go first
  std::string schema{};                           // a JSON Schema as text; empty if unknown

  friend bool operator==(const output_rule&, const output_rule&) = default;
};
using output_rules = std::map<std::string, output_rule, std::less<>>;

// Returns `refused` for a bad name or limit.
[[nodiscard]] result<void> check_output_rule(std::string_view name, const output_rule& rule);
// Returns why this cannot be a value of an output, or an empty string.
[[nodiscard]] std::string problem_of_output_value(std::string_view json);
// The same for a value of the output `name` of a kind, which must have declared it.
[[nodiscard]] std::string problem_of_write(std::string_view kind, const output_rules& declared,
                                           std::string_view name, std::string_view json);

}  // namespace posthorn
