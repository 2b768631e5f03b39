#include "mailbox/queue/load_series.hpp"

#include <algorithm>
#include <limits>
#include <numeric>
#include <utility>

namespace posthorn {
namespace {

template <class Number>
Number saturated_count(std::uint64_t value) noexcept {
  return static_cast<Number>(std::min<std::uint64_t>(value, std::numeric_limits<Number>::max()));
}

// Scales the counts of one tick down, so that those of the longest interval fit into 16 bits.
latency_buckets scaled_for_storage(latency_buckets counts) {
  constexpr std::uint64_t total_max = 700;
  const auto total = std::accumulate(counts.begin(), counts.end(), std::uint64_t{0});
  if (total <= total_max) return counts;
  for (auto& count : counts) count = (count * total_max + total / 2) / total;
  return counts;
}

}  // namespace

std::optional<double> percentile_of(const latency_buckets& counts, double share) {
  const auto& bounds = latency_bounds;
  const auto total = std::accumulate(counts.begin(), counts.end(), std::uint64_t{0});
  if (total == 0) return std::nullopt;
  auto rank = share * static_cast<double>(total);
  for (std::size_t at = 0; at < bounds.size(); ++at) {
    const auto count = static_cast<double>(counts[at]);
    if (count > 0 && rank <= count) {
      const auto lower = at == 0 ? 0.0 : static_cast<double>(bounds[at - 1]);
      return lower + (static_cast<double>(bounds[at]) - lower) * rank / count;
    }
    rank -= count;
  }
  return static_cast<double>(bounds.back());
}

load_sample& load_sample::operator+=(const load_sample& other) {
  in += other.in;
  out += other.out;
  depth += other.depth;
  for (std::size_t at = 0; at < latency.size(); ++at) latency[at] += other.latency[at];
  return *this;
}

void load_series::add(std::int64_t tick, const load_sample& sample) {
  expire(tick);
  since_ = std::min(since_, tick);
  const auto latency = scaled_for_storage(sample.latency);
  const auto before = saturated_count<std::uint32_t>(depth_);
  for (std::size_t tier = 0; tier < tiers_.size(); ++tier) {
    const auto resolution = resolution_of(static_cast<load_range>(tier));
    const auto interval = static_cast<std::uint32_t>(tick / resolution.ticks);
    auto& points = tiers_[tier];
    while (!points.empty() && points.back().interval > interval) points.pop_back();
    if (points.empty() || points.back().interval != interval) {
      if (points.size() == points.capacity())
        points.reserve(std::min(points.size() * 3 / 2 + 1, static_cast<std::size_t>(resolution.points)));
      points.push_back(
          {.interval = interval, .depth = tick % resolution.ticks == 0 ? 0 : before, .depth_before = before});
    }
    auto& last = points.back();
    last.in = saturated_count<std::uint32_t>(last.in + sample.in);
    last.out = saturated_count<std::uint32_t>(last.out + sample.out);
    last.depth = std::max(last.depth, saturated_count<std::uint32_t>(sample.depth));
    for (std::size_t at = 0; at < latency.size(); ++at)
      last.latency[at] = saturated_count<std::uint16_t>(last.latency[at] + latency[at]);
  }
  depth_ = sample.depth;
}

void load_series::expire(std::int64_t tick) {
  for (std::size_t tier = 0; tier < tiers_.size(); ++tier) {
    const auto resolution = resolution_of(static_cast<load_range>(tier));
    const auto first = resolution.first_tick(tick) / resolution.ticks;
    auto& points = tiers_[tier];
    points.erase(points.begin(), std::find_if(points.begin(), points.end(),
                                              [first](const point& one) { return one.interval >= first; }));
    if (points.size() * 4 < points.capacity()) points.shrink_to_fit();
  }
}

std::vector<load_sample> load_series::read(load_range range, std::int64_t last) const {
  const auto resolution = resolution_of(range);
  const auto& points = tiers_[static_cast<std::size_t>(range)];
  std::vector<load_sample> out(static_cast<std::size_t>(resolution.points));
  auto interval = resolution.first_tick(last) / resolution.ticks;
  auto next = points.begin();
  for (auto& sample : out) {
    while (next != points.end() && next->interval < interval) ++next;
    if (next == points.end()) {
      sample.depth = depth_;
    } else if (next->interval > interval) {
      sample.depth = next->depth_before;
    } else {
      sample = {next->in, next->out, next->depth};
      std::copy(next->latency.begin(), next->latency.end(), sample.latency.begin());
    }
    ++interval;
  }
  return out;
}

bool load_series::restore(load_range range, std::vector<point> saved) {
  const auto is_out_of_order = [](const point& a, const point& b) { return a.interval >= b.interval; };
  if (std::ssize(saved) > resolution_of(range).points ||
      std::adjacent_find(saved.begin(), saved.end(), is_out_of_order) != saved.end())
    return false;
  tiers_[static_cast<std::size_t>(range)] = std::move(saved);
  return true;
}

std::size_t load_series::size() const noexcept {
  std::size_t count = 0;
  for (const auto& points : tiers_) count += points.capacity();
  return count * sizeof(point);
}

}  // namespace posthorn
