// Finds the actors of one kind, all of them or by the value that they have in an index:
//
//   auto names = node.find("booking").where("step", Step::CHARGING).page(100);
//
// Ownership   a value that must not outlive its node.
// Threads     any but an actor's, because `page` blocks.
#pragma once

#include "posthorn/standard.hpp"

#include "base/result.hpp"

#include <capnp/blob.h>
#include <capnp/schema.h>

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace posthorn {

struct actor_selection;

namespace detail {

// Returns the enumerant's name in the schema, or its number if the schema lacks it.
[[nodiscard]] std::string enum_text(capnp::EnumSchema schema, std::uint16_t value);

// An index stores its values as text, so that the command line can search it, too.
template <class Value>
[[nodiscard]] std::optional<std::string> index_text(const Value& value) {
  if constexpr (requires { value.has_value(); }) {
    return value ? index_text(*value) : std::nullopt;
  } else if constexpr (std::is_same_v<Value, bool>) {
    return value ? "true" : "false";
  } else if constexpr (std::is_enum_v<Value>) {
    return enum_text(capnp::Schema::from<Value>(), static_cast<std::uint16_t>(value));
  } else if constexpr (std::is_integral_v<Value>) {
    return std::to_string(value);
  } else if constexpr (std::is_same_v<Value, capnp::Text::Reader>) {
    return std::string{value.cStr(), value.size()};
  } else {
    static_assert(
        std::is_convertible_v<const Value&, std::string_view>,
        "an index value is a text, an integer, a bool, a Cap'n Proto enum, or a std::optional of these");
    return std::string{std::string_view{value}};
  }
}

}  // namespace detail

class actor_search {
public:
  // Lists the names for a selection.
  using lister = std::function<result<std::vector<std::string>>(const actor_selection&)>;

  // Called by `node::find`.
  actor_search(std::string_view kind, lister list) : kind_{kind}, list_{std::move(list)} {}

  // Restricts the search to the actors that have this value in the index. A search uses one index.
  template <class Value>
  [[nodiscard]] actor_search where(std::string index, const Value& value) const {
    return restricted(std::move(index), detail::index_text(value));
  }
  // Returns up to `count_max` sorted names, starting behind the name `after`. Returns `refused` if the kind has
  // no such index, and `unreachable` if the index is still being built after a few seconds.
  [[nodiscard]] result<std::vector<std::string>> page(std::size_t count_max,
                                                      std::string_view after = "") const;

private:
  [[nodiscard]] actor_search restricted(std::string index, std::optional<std::string> value) const;

  std::string kind_, index_, value_, mistake_;
  lister list_;
};

}  // namespace posthorn
