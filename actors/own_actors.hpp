// Distinguishes the node's own actors from those that run a program's code. The latter run on separate
// threads, so that a program's handler that blocks cannot stall the broker.
//
// Threads   any.
#pragma once

#include <typeinfo>

namespace posthorn {

// Registers a class of actors as the node's own. A class may be registered more than once.
void count_as_own(const std::type_info& actor) noexcept;
[[nodiscard]] bool is_own(const std::type_info& actor) noexcept;

}  // namespace posthorn
