#include "base/allocator.hpp"

#include <malloc.h>

// This is null in a program without jemalloc.
extern "C" [[gnu::weak]] int mallctl(const char* name, void* old_value, std::size_t* old_size,
                                     void* new_value, std::size_t new_size);

namespace posthorn {

void release_free_memory(std::size_t kept_max) noexcept {
  if (mallctl != nullptr) {
    (void)mallctl("arena.4096.purge", nullptr, nullptr, nullptr, 0);  // 4096 is MALLCTL_ARENAS_ALL.
  } else if (kept_max == 0 || ::mallinfo2().fordblks > kept_max) {
    ::malloc_trim(0);
  }
}

}  // namespace posthorn
