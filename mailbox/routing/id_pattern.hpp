// A pattern of a topic exchange in which the word {id} matches any one word, and captures it.
//
// Threads   a plain value.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

class id_pattern {
public:
  explicit id_pattern(std::string_view pattern);

  // Returns the captured word, or nullopt if the key does not match. Each '#' takes as few words as possible.
  [[nodiscard]] std::optional<std::string_view> match(std::string_view routing_key) const noexcept;
  // Returns the pattern with '*' in place of {id}.
  [[nodiscard]] std::string binding_key() const;

private:
  std::vector<std::string> words_;
};

}  // namespace posthorn
