// Lets a test program change the kinds that it adds to any node, whichever way that node was started.
//
// Threads   set it before the first node starts.
#pragma once

#include <memory>
#include <vector>

namespace posthorn {

struct actor_kind;

// Null outside of tests.
inline void (*before_adding_kinds)(std::vector<std::shared_ptr<const actor_kind>>& kinds) = nullptr;

}  // namespace posthorn
