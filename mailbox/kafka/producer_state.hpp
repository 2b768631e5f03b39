// A partition remembers the last batches of each idempotent producer, to recognize retries and gaps.
#pragma once

#include "mailbox/kafka/record_batch.hpp"

#include <optional>
#include <string>
#include <vector>

namespace posthorn::kafka {

struct append_outcome {
  error_code error = error_code::none;
  std::int64_t offset = -1;

  friend bool operator==(const append_outcome&, const append_outcome&) = default;
};

struct producer_state {
  static constexpr std::size_t batches_max = 5;  // As many requests as a producer may have in flight.

  struct known_batch {
    std::int64_t sequence = 0, count = 0, offset = 0;
  };

  std::int64_t id = 0, epoch = 0;
  std::int64_t seen_at = 0;
  std::vector<known_batch> batches{};  // The oldest first; never empty after `add`.

  // Returns the answer to a batch that must not be appended, or nullopt if it is the next one.
  [[nodiscard]] std::optional<append_outcome> check(const batch_header& batch) const;
  void add(const batch_header& batch, std::int64_t offset, std::int64_t now);

  [[nodiscard]] std::string stored() const;
  [[nodiscard]] static std::optional<producer_state> read(std::string_view stored);
};

}  // namespace posthorn::kafka
