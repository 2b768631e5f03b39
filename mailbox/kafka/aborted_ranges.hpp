// The aborted transactions whose batches are still in a partition's log.
//
// Threads   a plain value.
#pragma once

#include "mailbox/kafka/log_write.hpp"
#include "mailbox/kafka/transaction_steps.hpp"

#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::kafka {

inline constexpr std::string_view aborted_key_prefix = "ka";

[[nodiscard]] std::string aborted_key(std::int64_t marker);
[[nodiscard]] std::string stored_aborted_range(const aborted_range& range);
[[nodiscard]] std::optional<aborted_range> read_aborted_range(std::string_view stored);

// Returns true if the batch is a marker or aborted. The ranges are sorted by their first offsets.
[[nodiscard]] bool is_hidden_batch(const log_batch& batch, std::span<const aborted_range> aborted);

class aborted_ranges {
public:
  void add(const aborted_range& range);
  void remove(std::int64_t marker);

  [[nodiscard]] std::size_t size() const noexcept { return by_marker_.size(); }
  // Returns the ranges with a marker from `from` on and a first offset below `below`, sorted by the latter.
  [[nodiscard]] std::vector<aborted_range> overlapping(std::int64_t from, std::int64_t below) const;
  [[nodiscard]] std::vector<std::int64_t> markers_below(std::int64_t offset, std::size_t count_max) const;

private:
  std::map<std::int64_t, aborted_range> by_marker_;
  std::int64_t longest_ = 0;  // No range spans more offsets, so a search can stop early.
};

}  // namespace posthorn::kafka
