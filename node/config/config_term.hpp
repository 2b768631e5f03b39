// Parses the Erlang terms in which RabbitMQ's LDAP queries and advanced.config are written.
//
// Threads   pure functions.
#pragma once

#include "base/result.hpp"

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

struct config_term {
  // A number is an atom. `other` is a map, a function, or a string whose value is uncertain.
  enum class shape : std::uint8_t { atom, string, binary, tuple, list, other };

  shape kind = shape::other;
  std::string text{};
  std::vector<config_term> items{};

  [[nodiscard]] bool is_atom(std::string_view name) const { return kind == shape::atom && text == name; }
  // Returns the atom that a tuple of this size begins with, or "" for any other term.
  [[nodiscard]] std::string_view tag(std::size_t size) const;
};

// Accepts one term, with or without a final period, up to 1 MiB and 32 levels. An error names the line, but quotes nothing.
[[nodiscard]] result<config_term> parse_config_term(std::string_view text);

}  // namespace posthorn
