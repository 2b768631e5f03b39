// Asks the kernel to prefetch the pages that a table scan is about to read.
//
// The store's memory map is read page by page (persist/lmdb/read_ahead.hpp). Without prefetching, reading a
// backlog or a stream that is not in memory would wait for the disk at every page, although messages that
// were written together are stored next to each other.
//
// Threads   a plain value, which lives as long as one scan in a read transaction.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

namespace posthorn {

class pages_ahead {
public:
  // Call this with each value that the cursor returns. Random access triggers no prefetch.
  void on_value(std::span<const std::byte> value) noexcept;

private:
  // Page addresses. A run is a series of pages in which each is shortly after the previous one.
  std::uintptr_t page_ = 0, run_begin_ = 0, asks_at_ = 0;
};

}  // namespace posthorn
