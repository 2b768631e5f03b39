// Returns free memory to the system, with glibc's allocator or with jemalloc. The program chooses the allocator when
// it is linked; the library needs neither.
#pragma once

#include <cstddef>

namespace posthorn {

// May do nothing if the allocator keeps at most `kept_max` free bytes. Any thread.
void release_free_memory(std::size_t kept_max = 0) noexcept;

}  // namespace posthorn
