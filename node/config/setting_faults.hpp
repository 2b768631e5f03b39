// Explains to operators which settings a node does not understand, and what was probably meant.
#pragma once

#include "base/result.hpp"
#include "base/url.hpp"
#include "node/config/setting_value.hpp"
#include "node/config/settings.hpp"

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn {

// Collects everything that is wrong, so that an operator need not find it one start at a time.
class setting_faults {
public:
  void add(std::string text) {
    if (!text_.empty()) text_ += '\n';
    text_ += without_url_passwords(std::move(text));
  }
  [[nodiscard]] bool any() const { return !text_.empty(); }
  [[nodiscard]] error as_error() && { return refused(std::move(text_)); }

private:
  std::string text_;
};

// How many letters must be changed, added or removed to make one word of the other.
[[nodiscard]] std::size_t letters_between(std::string_view a, std::string_view b);

// The name of the row that somebody who wrote `name` most likely meant. `name_of` says which of its names is looked at.
template <class NameOf>
std::optional<std::string> nearest_setting(std::string_view name, NameOf name_of) {
  std::optional<std::string> best;
  std::size_t best_distance = std::max<std::size_t>(2, name.size() / 4) + 1;
  for (const auto& row : setting_table()) {
    std::string candidate{name_of(row)};
    const std::size_t d = letters_between(name, candidate);
    if (d < best_distance) {
      best_distance = d;
      best = std::move(candidate);
    }
  }
  return best;
}

// The sentence about a key of the file that no setting has.
[[nodiscard]] std::string unknown_key(std::string_view name, const std::string& program_name);

// The sentence about a value that the setting does not take. `name` is the setting's name in this source.
[[nodiscard]] std::string bad_value(const setting& row, std::string_view name, const found_value& found);

}  // namespace posthorn
