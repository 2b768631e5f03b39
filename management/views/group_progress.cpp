#include "management/views/group_progress.hpp"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <utility>

namespace posthorn::http {
namespace {

constexpr std::int64_t progress_interval = 1500, progress_timeout = 10'000, progress_lifetime = 30'000;
// Most clients commit every five seconds, so the average covers several commits.
constexpr double progress_averaged_seconds = 15;

// A first commit and a rewind do not count.
double records_between(const group_progress::entry& before, const group_progress::entry& after) {
  double out = 0;
  for (const auto& [partition, offset] : after.offsets) {
    const auto known = before.offsets.find(partition);
    if (known != before.offsets.end() && offset > known->second)
      out += static_cast<double>(offset - known->second);
  }
  return out;
}

}  // namespace

std::int64_t group_progress::steady_now() {
  const auto now = std::chrono::steady_clock::now().time_since_epoch();
  return std::chrono::duration_cast<std::chrono::milliseconds>(now).count();
}

bool group_progress::claim(std::int64_t now) {
  const std::lock_guard guard{mutex_};
  if (now < due_at_) return false;
  due_at_ = now + progress_timeout;
  return true;
}

void group_progress::store(std::vector<entry> measured, std::int64_t now) {
  const std::lock_guard guard{mutex_};
  const auto passed = std::max<std::int64_t>(1, now - std::exchange(stored_at_, now));
  const auto seconds = static_cast<double>(passed) / 1000;
  const auto weight = std::exp(-seconds / progress_averaged_seconds);
  const auto earlier = std::exchange(entries_, {});
  for (auto& one : measured) {
    const std::tuple key{one.vhost, one.group, one.topic};
    auto& next = entries_[key];
    if (const auto before = earlier.find(key); before != earlier.end() && passed <= progress_lifetime) {
      next.records = before->second.records * weight + records_between(before->second.last, one);
      next.seconds = before->second.seconds * weight + seconds;
      one.rate = next.records / next.seconds;
    }
    next.last = std::move(one);
  }
  due_at_ = now + progress_interval;
}

std::vector<group_progress::entry> group_progress::read(std::int64_t now) const {
  const std::lock_guard guard{mutex_};
  std::vector<entry> out;
  if (now - stored_at_ > progress_lifetime) return out;
  out.reserve(entries_.size());
  for (const auto& [key, one] : entries_) out.push_back(one.last);
  return out;
}

}  // namespace posthorn::http
