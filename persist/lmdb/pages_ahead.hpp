// Asks the kernel for the pages that a walk over a table is about to read.
//
// The store's map is read page by page (persist/lmdb/read_ahead.hpp). Messages that were written together lie together, though, and a
// backlog or a stream that is not in memory would wait for the disk at every page.
//
// Threads   a plain value, which lives as long as one walk of a read transaction.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

namespace posthorn {

class pages_ahead {
public:
  // Takes each value that the cursor gives. A walk that jumps about asks for nothing.
  void on_value(std::span<const std::byte> value) noexcept;

private:
  // These are addresses of pages. In a run, each page lies shortly behind the one before.
  std::uintptr_t page_ = 0, run_begin_ = 0, asks_at_ = 0;
};

}  // namespace posthorn
