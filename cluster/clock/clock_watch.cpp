#include "cluster/clock/clock_watch.hpp"

#include "cluster/clock/clock.capnp.h"
#include "cluster/clock/date_rules.hpp"
#include "cluster/links/periodic_work.hpp"

#include <algorithm>
#include <cstdlib>
#include <string>
#include <utility>
#include <vector>

namespace posthorn::cluster {
namespace {

constexpr std::chrono::seconds comparison_interval{1};

// Sums of a few such values cannot overflow.
std::int64_t bounded_time(std::int64_t value) noexcept {
  constexpr std::int64_t limit = std::int64_t{1} << 56U;
  return std::clamp(value, -limit, limit);
}

std::optional<downtime> stops_in_frame(wire::ClockFrame::Reader told) {
  std::vector<std::int64_t> numbers;
  if (told.getStops().size() > 2 * downtime::stops_max + 1) return std::nullopt;
  for (const auto number : told.getStops()) numbers.push_back(number);
  return downtime::of_numbers(numbers);
}

}  // namespace

clock_watch::clock_watch(links& network, const schema_group& group, node_clock& clock, logger log,
                         std::function<void()> on_date_change)
    : network_{network},
      group_{group},
      clock_{clock},
      log_{std::move(log)},
      on_date_change_{std::move(on_date_change)} {
  clock_.share_date();
  clock_.detach_cluster_time();
  if (!clock_.knows_downtime()) standing_ = clock_standing::unknown;
  network_.listen(topic::clocks,
                  {.on_frame = [this](node_number from, const frame& what) { on_frame(from, what); },
                   .on_up = [this](node_number member) { request(member); },
                   .on_down = [this](node_number member) { on_down(member); }});
}

void clock_watch::serve() {
  run_periodically(network_, comparison_interval, "the clock check", [this] { on_tick(); });
  on_tick();
}

void clock_watch::on_tick() {
  const auto all = group_.members();
  count_agreement();
  update_date();
  for (const auto& one : all->members) request(one.number);
}

void clock_watch::request(node_number member) {
  if (!network_.is_up(member)) return;
  network_.send(member, topic::clocks, make_frame<wire::ClockFrame>([this](auto root) {
                  root.setRequestedAt(network_.now().count());
                  root.setRequestDate(clock_.read().steady);
                }));
}

void clock_watch::on_frame(node_number from, const frame& what) {
  const auto read = read_frame<wire::ClockFrame>(what, [&](wire::ClockFrame::Reader told) {
    if (!told.getIsResponse()) {
      return network_.send(from, topic::clocks, make_frame<wire::ClockFrame>([&](auto root) {
                             root.setRequestedAt(told.getRequestedAt());
                             root.setRequestDate(told.getRequestDate());
                             root.setIsResponse(true);
                             root.setDate(clock_.read().wall);
                             if (clock_.is_date_confirmed()) root.setConfirmedDate(clock_.date());
                             root.setClusterTime(clock_.cluster_time());
                             root.setStanding(static_cast<std::uint8_t>(standing_));
                             const auto stops = clock_.shared_stops().numbers();
                             root.setStops(kj::arrayPtr(stops.data(), stops.size()));
                           }));
    }
    const auto date = bounded_time(told.getDate());
    const auto own = clock_.read();
    const auto elapsed = own.steady - bounded_time(told.getRequestDate());
    if (elapsed >= 0) {
      auto& its = dates_[from] = {{date - own.steady, date - own.steady + elapsed}};
      // The cluster time has the same bound for a response that is too slow to rely on.
      if (told.getConfirmedDate() != 0 && elapsed < 2 * cluster_time_tolerance)
        its.confirmed = bounded_time(told.getConfirmedDate()) - own.steady + elapsed / 2;
      update_date();
      const std::lock_guard guard{mutex_};
      skews_[from] =
          std::chrono::milliseconds{clock_offset{date - own.wall, date - own.wall + elapsed}.certain()};
    }
    const auto ahead = bounded_time(told.getClusterTime()) - clock_.cluster_time();
    const auto round_trip = network_.now().count() - bounded_time(told.getRequestedAt());
    if (round_trip < 0) return;
    compare(from, std::min(static_cast<clock_standing>(told.getStanding()), clock_standing::agreed),
            {ahead, ahead + round_trip});
    if (const auto stops = stops_in_frame(told); stops && matching_.contains(from))
      clock_.complete_stops(*stops);
  });
  if (!read) network_.drop(from, read.error().text);
}

void clock_watch::on_down(node_number member) {
  matching_.erase(member);
  dates_.erase(member);
  const std::lock_guard guard{mutex_};
  skews_.erase(member);
}

void clock_watch::compare(node_number with, clock_standing its_standing, clock_offset offset) {
  const auto all = group_.members();
  const auto* const other = all->find(with);
  if (other == nullptr) return;
  if (other->is_standby && !all->is_standby(all->self)) return;
  const auto correction = clock_correction(standing_, its_standing, offset);
  if (correction != 0) {
    clock_.correct_cluster_time(correction);
    matching_.clear();
    log_(severity::warning, "this node's time was " + std::to_string((std::abs(correction) + 500) / 1000) +
                                (correction > 0 ? " s behind" : " s ahead of") + " that of '" + other->name +
                                "' and was corrected: check the clocks of both machines");
  }
  // A slow response leaves too much room for a difference, so the next one decides.
  const bool matches = std::abs(offset.certain() - correction) < cluster_time_tolerance &&
                       offset.max - offset.min < 2 * cluster_time_tolerance;
  if (!matches) {
    matching_.erase(with);
    return;
  }
  matching_.insert(with);
  standing_ = std::max(standing_, its_standing);
  count_agreement();
}

void clock_watch::count_agreement() {
  const auto all = group_.members();
  int surplus = 0;
  for (const auto& one : all->members) {
    if (one.votes) surplus += one.number == all->self || matching_.contains(one.number) ? 1 : -1;
  }
  if (surplus > 0) standing_ = clock_standing::agreed;
}

void clock_watch::update_date() {
  const auto all = group_.members();
  const auto own = clock_.read();
  const bool was_confirmed = clock_.is_date_confirmed();
  date_evidence known{own.wall - own.steady};
  if (was_confirmed) known.in_use = clock_.boot_date();
  for (const auto& one : all->members) {
    if (!one.votes) continue;
    ++known.voter_count;
    if (const auto found = dates_.find(one.number); found != dates_.end()) {
      known.walls.push_back(found->second.wall);
      if (!known.in_use) known.in_use = found->second.confirmed;
    } else if (one.number == all->self) {
      known.walls.push_back({known.own_wall, known.own_wall});
    }
  }
  const auto chosen = choose_date(std::move(known));
  if (!chosen) return;
  const auto change = clock_.confirm_date(*chosen);
  if (change != 0) {
    log_(severity::info, "this node's date was set " + std::string{change > 0 ? "forward" : "back"} + " by " +
                             std::to_string((std::abs(change) + 500) / 1000) +
                             " s to follow the clocks of the majority");
  }
  if (change != 0 || !was_confirmed) on_date_change_();
}

std::optional<std::chrono::milliseconds> clock_watch::skew_of(node_number member) const {
  const std::lock_guard guard{mutex_};
  const auto found = skews_.find(member);
  return found == skews_.end() ? std::nullopt : std::optional{found->second};
}

}  // namespace posthorn::cluster
