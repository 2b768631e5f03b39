// The values by which runs are searched. They are not part of a history, so a replay sets them again.
#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include "base/result.hpp"

namespace posthorn::workflows {

using attribute_map = std::map<std::string, std::string>;
// An attribute without a value is erased.
using attribute_changes = std::map<std::string, std::optional<std::string>>;

inline constexpr std::size_t attributes_max = 16, attribute_name_size_max = 32, attribute_size_max = 200;

// Returns `refused` if a name is invalid, or a limit is exceeded.
[[nodiscard]] result<attribute_map> with_changes(attribute_map attributes, const attribute_changes& changes);

}  // namespace posthorn::workflows
