// One node's part of a load history as JSON, and the merging of such parts. A part carries the buckets of its
// latencies, because percentiles cannot be merged.
//
// Threads   plain values.
#pragma once

#include "mailbox/queue/load_series.hpp"

#include <boost/json/object.hpp>

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

namespace posthorn::http {

// The intervals of one response.
struct history_window {
  load_range range{};
  std::int64_t last_tick = 0;

  [[nodiscard]] std::int64_t first_tick() const noexcept {
    return resolution_of(range).first_tick(last_tick);
  }
};

// If `only` is not empty, these functions leave out what this metric does not need.
[[nodiscard]] boost::json::object history_part(const load_recording& recorded, history_window window,
                                               std::string_view only);

class merged_history {
public:
  // The shards of a kind add up. A queue is on one node at a time, so its depth is the highest of its parts.
  merged_history(history_window window, bool adds_depths);

  // Ignores what is malformed, or outside of the window.
  void add(const boost::json::object& part);
  [[nodiscard]] boost::json::object as_json(std::string_view only) const;

private:
  using numbers = std::vector<std::optional<double>>;

  history_window window_;
  bool adds_depths_, is_stream_ = false, is_limited_ = false, has_cpu_ = false;
  numbers in_, out_, depth_, cpu_;
  std::vector<latency_buckets> latency_;
};

}  // namespace posthorn::http
