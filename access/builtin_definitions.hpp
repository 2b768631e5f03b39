// The definitions of schedules and call limits, as the catalog stores them. Each belongs to one actor of a built-in kind
// (durable/controls/core/builtin_feature.hpp), and only that kind knows what its fields mean.
//
// Threads   plain values.
#pragma once

#include "base/persistent_map.hpp"

#include <boost/json/object.hpp>

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>

namespace posthorn {

struct builtin_definition {
  static constexpr std::size_t size_max = std::size_t{64} << 10U, count_max = 10'000, name_size_max = 200;

  boost::json::object value{};
  // These are the revisions of the kind at the creation and at the last change.
  std::int64_t created = 0, revision = 0;
  // If it is set, the record has this ciphertext in place of `value`, which is empty until it is decrypted.
  std::string encrypted{};
};
using builtin_definition_ptr = std::shared_ptr<const builtin_definition>;

struct builtin_definitions {
  // It grows with each change, and is at least the date of that change, so a restored catalog repeats no revision.
  std::int64_t revision = 0;
  persistent_map<builtin_definition_ptr> by_name{};
};
// It has an entry for each built-in kind that is in use.
using builtin_map = std::map<std::string, builtin_definitions, std::less<>>;

// A section of a definitions file. Its entries have `name` and the fields of the value.
struct builtin_section {
  std::string_view name, kind, noun;
};
inline constexpr std::array builtin_sections{
    builtin_section{"posthorn_schedules", "posthorn.schedule", "schedule"},
    builtin_section{"posthorn_limits", "posthorn.limit", "limit"}};

}  // namespace posthorn
