// Tells the node's own actors from those that run a program's code, which get other threads: a handler of the program that waits
// must not keep the broker from its work.
//
// Threads   any.
#pragma once

#include <typeinfo>

namespace posthorn {

// Actors of this class are the node's own. The same one may be named again and again.
void count_as_own(const std::type_info& actor) noexcept;
[[nodiscard]] bool is_own(const std::type_info& actor) noexcept;

}  // namespace posthorn
