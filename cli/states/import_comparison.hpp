// Shows what `posthorn actors import --replace` would change.
#pragma once

#include "cli/states/import_lines.hpp"
#include "cli/states/state_calls.hpp"

#include <ostream>

namespace posthorn {

// Reads all lines, and returns their number.
[[nodiscard]] result<std::uint64_t> compare_import(state_calls& calls, import_lines& lines,
                                                   std::ostream& out);

}  // namespace posthorn
