// The place of an actor in a sorted list. See docs/services/stored-state.md.
#pragma once

#include "posthorn/standard.hpp"

#include "posthorn/actor_search.hpp"

#include <chrono>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

namespace posthorn {

// The number by which a list is sorted. The node refuses an integer beyond 2^53, an infinity and NaN.
class list_sort_key {
public:
  // From an integer.
  template <class Integer>
  requires std::is_integral_v<Integer> list_sort_key(Integer number) : json_{std::to_string(number)} {}
  // From a number with a fraction.
  list_sort_key(double number);
  // A time counts as milliseconds since 1970.
  template <class Duration>
  list_sort_key(std::chrono::time_point<std::chrono::system_clock, Duration> time)
      : list_sort_key{std::chrono::floor<std::chrono::milliseconds>(time.time_since_epoch()).count()} {}

  // Returns the key as the node gets it.
  [[nodiscard]] const std::string& json() const noexcept { return json_; }

private:
  std::string json_;
};

// The actors of one part of a list have this value in common, such as their customer.
class list_value {
public:
  // The empty text.
  list_value() = default;
  // From a text of up to 192 bytes, an integer, a bool or an enum, as in an index.
  template <class Value>
  list_value(const Value& value) : text_{*detail::index_text(value)} {
    static_assert(
        !requires { value.has_value(); }, "return an empty optional in place of the position");
  }

  // Returns the value as the command line shows it.
  [[nodiscard]] const std::string& text() const noexcept { return text_; }

private:
  std::string text_;
};

// The function of a list returns this.
struct list_position {
  list_value value{};  // A page has the actors of one value.
  list_sort_key sort;  // Actors with equal keys are sorted by their ids.
};

namespace detail {

// Returns the JSON of a list's entry, or nullopt without a position.
[[nodiscard]] std::optional<std::string> list_text(const std::optional<list_position>& position,
                                                   std::string_view row = "null");

}  // namespace detail

}  // namespace posthorn
