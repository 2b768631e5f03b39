#include "persist/lmdb/pages_ahead.hpp"

#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>

namespace posthorn {
namespace {

// A run may skip so much at a step, and has to be so long before anything is asked for.
constexpr std::uintptr_t run_gap_max = 32U << 10U, run_length_min = 32U << 10U;
// Four times the run's length is asked for, so a wrong guess costs little beside what was read.
constexpr std::uintptr_t ahead_factor = 4, ahead_max = 1U << 20U;

}  // namespace

void pages_ahead::on_value(std::span<const std::byte> value) noexcept {
  static const auto page_size = static_cast<std::uintptr_t>(::sysconf(_SC_PAGESIZE));
  const auto page = reinterpret_cast<std::uintptr_t>(value.data()) & ~(page_size - 1);
  if (page < page_ || page > page_ + std::max(run_gap_max, page_size)) {
    run_begin_ = page;
    asks_at_ = page + run_length_min;
  }
  page_ = page;
  if (page < asks_at_) return;
  const auto size = std::min(ahead_factor * (page - run_begin_), ahead_max);
  // This starts the reads, and does not wait for them. If it fails, the pages come one by one.
  static_cast<void>(::madvise(reinterpret_cast<void*>(page), size, MADV_WILLNEED));
  asks_at_ = page + size / 2;
}

}  // namespace posthorn
