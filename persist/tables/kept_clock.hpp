// A record that says how to read the times in the store by the wall clock of the next start. docs/reference/clocks.md says why.
#pragma once

#include "base/downtime.hpp"
#include "base/result.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

namespace posthorn {

// All are in milliseconds.
struct kept_clock {
  std::int64_t ahead = 0;  // so far is the wall clock ahead of the times in the store
  std::int64_t last = 0;   // a time in the store that has been: the next start does not go back behind it
  // The cluster time is this far ahead of the times in the store. nullopt if the wall clock is the cluster time.
  std::optional<std::int64_t> cluster_ahead{};
  downtime stops{};  // up to `last`, in the shared time of actors/node_clock.hpp

  friend bool operator==(const kept_clock&, const kept_clock&) = default;
};

// `ahead` and `last` are one record of the table `meta`. `cluster_ahead` and `stops` have one each.
[[nodiscard]] std::vector<std::byte> encode_kept_clock(const kept_clock& clock);
[[nodiscard]] result<kept_clock> decode_kept_clock(std::span<const std::byte> stored);

}  // namespace posthorn
