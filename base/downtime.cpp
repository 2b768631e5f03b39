#include "base/downtime.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

namespace posthorn {

downtime downtime::unknown_before(std::int64_t time) {
  downtime out;
  out.known_since_ = time;
  return out;
}

std::int64_t downtime::end_of(std::int64_t since, std::int64_t duration) const noexcept {
  if (since > time_max || duration > time_max) return INT64_MAX;
  since = std::max(since, known_since_);
  auto end = since + duration;
  for (const auto& one : stops_) {
    if (one.from >= end) break;
    if (one.until > since) end += one.until - std::max(one.from, since);
  }
  return end;
}

downtime downtime::shifted(std::int64_t by) const {
  const auto moved = [by](std::int64_t time) { return std::clamp(time + by, -time_max, time_max); };
  auto out = *this;
  if (known_since_ != -time_max) out.known_since_ = moved(known_since_);
  for (auto& one : out.stops_) one = {moved(one.from), moved(one.until)};
  return out;
}

void downtime::add(std::int64_t from, std::int64_t until) {
  forget_from(std::min(from, until));
  if (from < until) stops_.push_back({from, until});
  keep_limit();
}

void downtime::complete_from(const downtime& other) {
  if (other.known_since_ >= known_since_) return;
  auto whole = other;
  whole.forget_from(known_since_);
  whole.stops_.insert(whole.stops_.end(), stops_.begin(), stops_.end());
  whole.keep_limit();
  *this = std::move(whole);
}

void downtime::forget_from(std::int64_t time) {
  known_since_ = std::min(known_since_, time);
  std::erase_if(stops_, [time](const stop& one) { return one.from >= time; });
  if (!stops_.empty()) stops_.back().until = std::min(stops_.back().until, time);
}

void downtime::keep_limit() {
  const auto length = [](const stop& one) { return one.until - one.from; };
  while (stops_.size() > stops_max) {
    const auto shortest = std::ranges::min_element(stops_.begin(), std::prev(stops_.end()), {}, length);
    std::next(shortest)->from -= length(*shortest);
    stops_.erase(shortest);
  }
}

std::vector<std::int64_t> downtime::numbers() const {
  std::vector<std::int64_t> out{known_since_};
  for (const auto& one : stops_) out.insert(out.end(), {one.from, one.until});
  return out;
}

std::optional<downtime> downtime::of_numbers(std::span<const std::int64_t> all) {
  if (all.size() % 2 != 1 || all.size() / 2 > stops_max || !std::ranges::is_sorted(all) ||
      all.front() < -time_max || all.back() > time_max)
    return std::nullopt;
  auto out = unknown_before(all.front());
  for (std::size_t index = 1; index < all.size(); index += 2)
    out.stops_.push_back({all[index], all[index + 1]});
  return out;
}

}  // namespace posthorn
