#include "gateway/mqtt/retained_keys.hpp"

#include "gateway/mqtt/addresses.hpp"

#include <algorithm>

namespace posthorn::mqtt {
namespace {

// The key of a longer topic ends in its digest.
constexpr std::size_t plain_key_size_max = 160;

// UTF-8 never contains the byte 0xFF.
std::string cursor_after_prefix(std::string_view prefix) { return std::string{prefix} + '\xFF'; }

// Returns the cursor before the first key that consists of `start` and a match of the filter's `rest`.
std::string cursor_before_match(std::string_view start, std::string_view rest) {
  auto literal = rest.substr(0, rest.find_first_of("+#"));
  // `a/#` also matches `a`.
  if (literal.size() > 1 && rest.substr(literal.size()) == "#") literal.remove_suffix(1);
  auto first = std::string{start}.append(literal).substr(0, plain_key_size_max);
  if (first.empty()) return first;
  first.back() = static_cast<char>(first.back() - 1);
  return cursor_after_prefix(first);
}

}  // namespace

std::string retained_key_of(std::string_view topic) {
  const std::string start{topic.substr(0, plain_key_size_max)};
  return topic.size() <= plain_key_size_max ? start : start + digest_of(topic);
}

std::string first_cursor(std::string_view filter) { return cursor_before_match({}, filter); }

std::optional<std::string> next_cursor(std::string_view filter, std::string_view key) {
  if (key.starts_with('$') && filter.find_first_of("+#") == 0) return cursor_after_prefix("$");
  const auto plain = key.substr(0, plain_key_size_max);
  std::string_view branch;  // the key up to the separator that follows the last '+'
  for (std::size_t at = 0; at < plain.size() && filter != "#"; filter.remove_prefix(1)) {
    if (filter.starts_with('+')) {
      at = std::min(plain.find('/', at), plain.size());
      branch = plain.substr(0, at + 1);
    } else if (filter.starts_with(plain[at])) {
      ++at;
    } else if (plain.substr(at, 1) < filter.substr(0, 1)) {
      return cursor_before_match(plain.substr(0, at), filter);
    } else {
      return branch.empty() ? std::nullopt : std::optional{cursor_after_prefix(branch)};
    }
  }
  return std::string{key};
}

}  // namespace posthorn::mqtt
