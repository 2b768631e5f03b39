// Lets Catch2 print a `result` that has an error.
#pragma once

#include "base/result.hpp"

#include <ostream>

namespace posthorn {

inline std::ostream& operator<<(std::ostream& to, const error& failure) { return to << failure.text; }

}  // namespace posthorn
