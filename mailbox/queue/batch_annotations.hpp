// Annotations make the store grow although their batch appends no message, which matters on a full disk.
#pragma once

#include "mailbox/queue/mailbox_effects.hpp"

#include <cstddef>

namespace posthorn {

[[nodiscard]] inline std::size_t annotations_size_of(const journal_batch& batch) noexcept {
  std::size_t size = 0;
  for (const auto& one : batch.counts) size += one.change.annotations.size();
  return size;
}

}  // namespace posthorn
