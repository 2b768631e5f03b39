// A cache of the chunks that a stream has most recently read from the store. Readers that replay the stream
// at the same time share them: the reader in front pays for the read, so the others catch up and stay close.
// A stored message of a stream never changes.
//
// Threads   a plain value.
#pragma once

#include "mailbox/queue/mailbox_commands.hpp"
#include "mailbox/queue/mailbox_effects.hpp"

#include <algorithm>
#include <cstddef>
#include <utility>
#include <vector>

namespace posthorn {

class recent_chunks {
public:
  // Returns the first messages of the request, or an empty vector if they must be read from the store.
  [[nodiscard]] std::vector<loaded_message> find(const load_request& request) const {
    const auto wanted = request.where;
    for (const auto& [from, messages, size] : chunks_) {
      if (wanted.first < from || messages.back().at < wanted.first) continue;
      const auto first = std::partition_point(messages.begin(), messages.end(),
                                              [&](const auto& m) { return m.at < wanted.first; });
      const auto end =
          std::partition_point(first, messages.end(), [&](const auto& m) { return m.at <= wanted.last; });
      return {first, first + std::min(end - first, static_cast<std::ptrdiff_t>(request.count_max))};
    }
    return {};
  }

  // Caches the messages that the store returned for a request starting at `from`. Evicts the oldest chunks
  // until at most `size_max` bytes remain.
  void add(sequence from, std::vector<loaded_message> messages, std::size_t size_max) {
    if (messages.empty()) return;
    std::size_t size = 0;
    for (const auto& m : messages) size += m.message->footprint();
    chunks_.push_back({from, std::move(messages), size});
    for (size_ += size; size_ > size_max || chunks_.size() > count_max; chunks_.erase(chunks_.begin()))
      size_ -= chunks_.front().size;
  }

  [[nodiscard]] std::size_t size() const noexcept { return size_; }

private:
  struct chunk {
    sequence from{};
    std::vector<loaded_message> messages;
    std::size_t size = 0;
  };
  static constexpr std::size_t count_max = 64;

  std::vector<chunk> chunks_;  // the oldest first
  std::size_t size_ = 0;
};

}  // namespace posthorn
