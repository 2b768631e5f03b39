// Turns names and descriptions into source text. They come from workers, so they may contain anything.
//
// Threads   plain values and pure functions.
#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::stubs {

enum class name_style { pascal, camel, snake };

// Returns a short ASCII identifier that begins with a letter. It may be a keyword.
[[nodiscard]] std::string identifier_of(std::string_view name, name_style style);
// Returns true for ASCII letters, digits and '_' that begin with a letter.
[[nodiscard]] bool is_plain_identifier(std::string_view name);
// Returns a literal that is valid in TypeScript and Python, and safe on a terminal.
[[nodiscard]] std::string string_literal(std::string_view text);
[[nodiscard]] std::string joined(const std::vector<std::string>& parts, std::string_view separator);

// Hands out each identifier once.
class name_scope {
public:
  // `reserved` has a space before and after each word, and outlives the scope.
  explicit name_scope(std::string_view reserved = {}) : reserved_{reserved} {}

  [[nodiscard]] bool is_reserved(const std::string& name) const;
  std::string take(std::string wanted);

private:
  std::string_view reserved_;
  std::map<std::string, std::size_t> uses_;
};

}  // namespace posthorn::stubs
