#include "durable/timers/volatile_timers.hpp"

#include "base/result.hpp"

#include <algorithm>

namespace posthorn {

void volatile_timers::apply(timer_change change) {
  if (const auto found = timers_.find(change.name); found != timers_.end()) {
    order_.erase({found->second.due, change.name});
    if (found->second.waits) {
      std::erase_if(waiting_, [&](const due_message& m) { return m.timer == change.name; });
    }
    timers_.erase(found);
  }
  if (!change.message) return;
  order_.emplace(change.due, change.name);
  timers_.emplace(std::move(change.name), timer{std::move(change.message), change.due, change.period});
}

void volatile_timers::fall_due(std::int64_t now, sequence last) {
  while (!order_.empty() && order_.begin()->first <= now) {
    const auto name = order_.begin()->second;
    order_.erase(order_.begin());
    auto& t = timers_.find(name)->second;
    if (!std::exchange(t.waits, true)) waiting_.push_back({name, t.message, t.due, last});
    if (t.period == 0) continue;
    // Those that were missed come once.
    t.due = std::max(t.due + t.period, now + 1);
    order_.emplace(t.due, name);
  }
}

volatile_timers::due_message volatile_timers::take() {
  expects(!waiting_.empty(), "a message of a timer waits");
  auto out = std::move(waiting_.front());
  waiting_.pop_front();
  const auto found = timers_.find(out.timer);
  found->second.waits = false;
  found->second.tried = {};
  if (found->second.period == 0) timers_.erase(found);
  return out;
}

volatile_timers::attempts& volatile_timers::attempts_of_next() {
  expects(!waiting_.empty(), "a message of a timer waits");
  return timers_.at(waiting_.front().timer).tried;
}

const volatile_timers::attempts& volatile_timers::attempts_of_next() const {
  expects(!waiting_.empty(), "a message of a timer waits");
  return timers_.at(waiting_.front().timer).tried;
}

void volatile_timers::retry_next_at(std::int64_t due) {
  expects(!waiting_.empty(), "a message of a timer waits");
  auto name = std::move(waiting_.front().timer);
  waiting_.pop_front();
  auto& failed = timers_.at(name);
  order_.erase({failed.due, name});
  failed.waits = false;
  failed.due = due;
  order_.emplace(due, std::move(name));
}

bool volatile_timers::has_retries() const {
  return std::ranges::any_of(timers_, [](const auto& one) { return one.second.tried.failed != 0; });
}

std::optional<std::int64_t> volatile_timers::next_due() const {
  return order_.empty() ? std::nullopt : std::optional{order_.begin()->first};
}

void volatile_timers::clear() {
  timers_.clear();
  order_.clear();
  waiting_.clear();
}

}  // namespace posthorn
