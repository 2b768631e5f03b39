#include "mailbox/queue/load_table.hpp"

#include <algorithm>
#include <utility>
#include <vector>

namespace posthorn {
namespace {

// The weight of one tick in the moving average, which so covers about a quarter of an hour.
constexpr double load_tick_weight = 0.01;

}  // namespace

void load_table::add(mailbox_id queue, std::int64_t tick, const load_sample& sample,
                     const load_series& start) {
  const auto messages = static_cast<double>(sample.in + sample.out);
  // A new series counts half, so that it does not displace the long history of an equally busy queue.
  const auto [found, is_new] = entries_.try_emplace(queue.value, entry{start, messages / 2});
  if (is_new) size_ += entry_size + found->second.series.size();
  found->second.traffic += messages * load_tick_weight;
  found->second.exists = true;
  extend(found->second, tick, sample);
}

void load_table::keep(mailbox_id queue, std::int64_t tick, std::uint64_t depth) {
  const auto found = entries_.find(queue.value);
  if (found == entries_.end()) return;
  found->second.exists = true;
  if (found->second.series.depth() != depth) extend(found->second, tick, {.depth = depth});
}

void load_table::restore(mailbox_id queue, load_series series) {
  double traffic = 0;
  for (const auto& sample : series.points(load_range::quarter_hour))
    traffic += (static_cast<double>(sample.in) + sample.out) * load_tick_weight;
  const auto [found, is_new] = entries_.try_emplace(queue.value, entry{std::move(series), traffic, false});
  if (is_new) size_ += entry_size + found->second.series.size();
  if (size_ > size_max_) drop_least_busy();
}

void load_table::extend(entry& to, std::int64_t tick, const load_sample& sample) {
  size_ -= to.series.size();
  to.series.add(tick, sample);
  size_ += to.series.size();
  if (size_ > size_max_) drop_least_busy();
}

void load_table::drop_least_busy() {
  std::vector<std::pair<double, std::uint64_t>> order;
  order.reserve(entries_.size());
  for (const auto& [queue, one] : entries_) order.emplace_back(one.traffic, queue);
  std::sort(order.begin(), order.end());
  for (auto next = order.begin(); next != order.end() && size_ > size_max_ / 10 * 9; ++next) {
    const auto found = entries_.find(next->second);
    size_ -= entry_size + found->second.series.size();
    entries_.erase(found);
    ++dropped_count_;
  }
}

void load_table::end_round(std::int64_t tick) {
  size_ = 0;
  for (auto next = entries_.begin(); next != entries_.end();) {
    auto& one = next->second;
    one.series.expire(tick);
    one.traffic *= 1 - load_tick_weight;
    if (!std::exchange(one.exists, false) || one.series.empty()) {
      next = entries_.erase(next);
    } else {
      size_ += entry_size + one.series.size();
      ++next;
    }
  }
}

const load_series* load_table::find(mailbox_id queue) const {
  const auto found = entries_.find(queue.value);
  return found == entries_.end() ? nullptr : &found->second.series;
}

}  // namespace posthorn
