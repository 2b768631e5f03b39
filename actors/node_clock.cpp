#include "actors/node_clock.hpp"

#include <algorithm>
#include <cstdlib>
#include <ctime>
#include <utility>

namespace posthorn {

namespace {

using std::chrono::duration_cast;
using std::chrono::milliseconds;

// Two clocks are not read at one moment, and a clock that is kept right by small steps is not set.
constexpr std::int64_t smallest_change = 1000;
// After a crash, the node counts as stopped since it has last kept its clock.
constexpr std::int64_t clock_keeping_interval = 300'000;

}  // namespace

std::chrono::nanoseconds time_since_boot() noexcept {
  timespec now{};
  ::clock_gettime(CLOCK_BOOTTIME, &now);
  return std::chrono::seconds{now.tv_sec} + std::chrono::nanoseconds{now.tv_nsec};
}

node_clock::node_clock(source clocks) : clocks_{std::move(clocks)} { go_on({}); }

node_clock::reading node_clock::read() const {
  if (clocks_) return clocks_();
  return {duration_cast<milliseconds>(std::chrono::system_clock::now().time_since_epoch()).count(),
          duration_cast<milliseconds>(time_since_boot()).count()};
}

std::int64_t node_clock::date() const {
  const auto at = read();
  if (date_source_ == date_source::wall_clock) return at.wall;
  const auto shared = boot_date_ + at.steady;
  return std::abs(at.wall - shared) < smallest_change ? at.wall : shared;
}

std::int64_t node_clock::confirm_date(std::int64_t boot_date) {
  const std::lock_guard guard{mutex_};
  auto change = boot_date - boot_date_;
  if (std::abs(change) < smallest_change) change = 0;
  boot_date_ += change;
  date_source_ = date_source::members;
  return change;
}

void node_clock::go_on(const std::optional<kept_clock>& kept) {
  const auto at = read();
  auto now = at.wall;
  kept_ = kept.value_or(kept_clock{});
  cluster_ahead_ = kept_.cluster_ahead.value_or(0);
  is_detached_ = kept_.cluster_ahead.has_value();
  if (kept) {
    // A clock that stands before what has been says nothing about how long the node was down.
    now = std::max(at.wall - kept->ahead, kept->last);
  }
  knows_downtime_ = !kept || now - (at.wall - kept->ahead) < smallest_change;
  begin_ = now - at.steady;
  ahead_ = at.wall - now;
  boot_date_ = at.wall - at.steady;
  if (kept) {
    stops_ = kept->stops;
    stops_.add(kept->last + shared_ahead(), now + shared_ahead());
  } else {
    stops_ = downtime::unknown_before(now);
    kept_.last = now;
  }
}

void node_clock::detach_cluster_time() {
  const std::lock_guard guard{mutex_};
  if (is_detached_) return;
  cluster_ahead_ = ahead_.load();
  is_detached_ = true;
  // Stored times are in `now` or in shared time. These part here, so the old stops fit only some of them.
  if (cluster_ahead_ != 0) stops_ = downtime::unknown_before(cluster_time());
}

void node_clock::correct_cluster_time(std::int64_t by) {
  const std::lock_guard guard{mutex_};
  const auto before = now() + shared_ahead();
  stops_.add(before, before + by);
  if (by >= 0) {
    cluster_ahead_ += by;
    return;
  }
  begin_ += by;
  ahead_ -= by;
}

downtime node_clock::shared_stops() const {
  const std::lock_guard guard{mutex_};
  return stops_;
}

downtime node_clock::stops() const {
  const std::lock_guard guard{mutex_};
  return stops_.shifted(-shared_ahead());
}

void node_clock::complete_stops(const downtime& of_member) {
  const std::lock_guard guard{mutex_};
  stops_.complete_from(of_member);
}

kept_clock node_clock::to_keep() const {
  const std::lock_guard guard{mutex_};
  return {ahead_, now(), is_detached_ ? std::optional{cluster_ahead_.load()} : std::nullopt, stops_};
}

bool node_clock::is_to_be_kept() const {
  const auto current = to_keep();
  return current.ahead != kept_.ahead || current.cluster_ahead != kept_.cluster_ahead ||
         current.last - kept_.last >= clock_keeping_interval;
}

std::int64_t node_clock::look() {
  const std::lock_guard guard{mutex_};
  const auto at = read();
  const auto ahead = at.wall - (begin_ + at.steady);
  const auto change = ahead - ahead_;
  if (change > -smallest_change && change < smallest_change) return 0;
  ahead_ = ahead;
  if (date_source_ == date_source::wall_clock) boot_date_ = at.wall - at.steady;
  return change;
}

}  // namespace posthorn
