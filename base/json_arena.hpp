// Memory for JSON values that are built together and end together. One block replaces an allocation for each key, string
// and container. Those were a fifth of the allocations of a call or a run.
//
// Ownership   each value keeps the whole block. A copy of a value uses the same arena.
// Threads     any. The values of one arena may belong to different threads.
#pragma once

#include <boost/json/storage_ptr.hpp>

#include <cstddef>

namespace posthorn {

// Values that do not fit into `size` bytes come from the heap.
[[nodiscard]] boost::json::storage_ptr make_json_arena(std::size_t size);

}  // namespace posthorn
