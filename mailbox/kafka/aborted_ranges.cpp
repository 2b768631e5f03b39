#include "mailbox/kafka/aborted_ranges.hpp"

#include "mailbox/kafka/record_batch.hpp"
#include "mailbox/kafka/stored_numbers.hpp"

#include <algorithm>

namespace posthorn::kafka {

std::string aborted_key(std::int64_t marker) {
  return std::string{aborted_key_prefix} + std::to_string(marker);
}

std::string stored_aborted_range(const aborted_range& range) {
  return stored_numbers({range.producer, range.first, range.marker});
}

std::optional<aborted_range> read_aborted_range(std::string_view stored) {
  const auto numbers = numbers_in(stored);
  if (numbers.size() != 3 || numbers[1] < 0 || numbers[2] <= numbers[1]) return std::nullopt;
  return aborted_range{numbers[0], numbers[1], numbers[2]};
}

bool is_hidden_batch(const log_batch& batch, std::span<const aborted_range> aborted) {
  const auto header = header_of(batch.bytes->body());
  if (header.is_control()) return true;
  if (!header.is_transactional()) return false;
  // The ranges of one producer do not overlap, so only the last one that has begun can contain the batch.
  auto at = std::partition_point(aborted.begin(), aborted.end(),
                                 [&](const aborted_range& one) { return one.first <= batch.offset; });
  while (at != aborted.begin()) {
    if ((--at)->producer == header.producer) return batch.offset < at->marker;
  }
  return false;
}

void aborted_ranges::add(const aborted_range& range) {
  by_marker_.emplace(range.marker, range);
  longest_ = std::max(longest_, range.marker - range.first);
}

void aborted_ranges::remove(std::int64_t marker) {
  by_marker_.erase(marker);
  if (by_marker_.empty()) longest_ = 0;
}

std::vector<aborted_range> aborted_ranges::overlapping(std::int64_t from, std::int64_t below) const {
  std::vector<aborted_range> out;
  for (auto at = by_marker_.lower_bound(from); at != by_marker_.end() && at->first - longest_ < below; ++at) {
    if (at->second.first < below) out.push_back(at->second);
  }
  std::sort(out.begin(), out.end(), [](const auto& a, const auto& b) { return a.first < b.first; });
  return out;
}

std::vector<std::int64_t> aborted_ranges::markers_below(std::int64_t offset, std::size_t count_max) const {
  std::vector<std::int64_t> out;
  for (const auto& [marker, range] : by_marker_) {
    if (marker >= offset || out.size() == count_max) break;
    out.push_back(marker);
  }
  return out;
}

}  // namespace posthorn::kafka
