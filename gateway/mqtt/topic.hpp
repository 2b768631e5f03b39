// MQTT topics and topic filters, and their translation to routing keys [mqtt 15].
//
// The translation swaps '/' and '.', so it is reversible, and the topics `a.b` and `a/b` stay different.
//
// Threads   pure functions.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn::mqtt {

inline constexpr std::size_t topic_size_max = 4096;  // applies to filters too
inline constexpr std::size_t filter_levels_max = 256;

// Returns true for UTF-8 without U+0000 that fits a length of two bytes.
[[nodiscard]] bool is_valid_string(std::string_view text) noexcept;
[[nodiscard]] bool is_valid_topic(std::string_view topic) noexcept;
// Treats `$share` as an ordinary level.
[[nodiscard]] bool is_valid_filter(std::string_view filter) noexcept;
[[nodiscard]] bool has_wildcards(std::string_view filter) noexcept;

struct parsed_filter {
  std::string_view group;   // empty unless the subscription is shared
  std::string_view filter;  // without `$share/group/`
};

// Returns nullopt if the filter or its `$share/group/` prefix is invalid.
[[nodiscard]] std::optional<parsed_filter> parse_filter(std::string_view text) noexcept;

// Both arguments must be valid. A leading wildcard does not match a topic that begins with '$'.
[[nodiscard]] bool matches(std::string_view filter, std::string_view topic) noexcept;

[[nodiscard]] constexpr char swap_separator(char c) noexcept { return c == '/' ? '.' : c == '.' ? '/' : c; }
// The result is as long as the argument, so it may exceed the limit of an envelope's key.
[[nodiscard]] std::string routing_key_of(std::string_view topic);
[[nodiscard]] std::string topic_of(std::string_view routing_key);

// Returns the key that topic permissions see for a subscription: `a/+/#` becomes `a.*.#`.
[[nodiscard]] std::string permission_key_of(std::string_view filter);

// Returns a pattern of at most 255 bytes that matches `routing_key_of(topic)` for every topic that the filter
// matches. It may match more: '$' topics, any level where the filter has a literal '*', and anything after the
// level at which a long filter is cut. Different filters may therefore have the same pattern.
[[nodiscard]] std::string binding_key_of(std::string_view filter);

// Iterates over the levels of a topic or filter. `a//` has three levels, of which two are empty.
class topic_levels {
public:
  explicit topic_levels(std::string_view text) noexcept : rest_{text} {}

  [[nodiscard]] bool done() const noexcept { return done_; }
  std::string_view next() noexcept {
    const auto level = rest_.substr(0, rest_.find('/'));
    done_ = level.size() == rest_.size();
    rest_.remove_prefix(done_ ? level.size() : level.size() + 1);
    return level;
  }

private:
  std::string_view rest_;
  bool done_ = false;
};

}  // namespace posthorn::mqtt
