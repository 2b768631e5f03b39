#include "cli/migrate/tally.hpp"

#include <algorithm>

namespace posthorn::migration {

std::uint64_t tally::account::shortfall() const noexcept {
  return at_start - std::min(at_start, arrived + std::max(last.ready + last.pending, last.listed));
}

void tally::add(const backlog& now) {
  for (const auto& queue : now.queues) {
    if (!queue.is_linked || !queue.is_counted) continue;
    auto& one = accounts_.try_emplace(queue.name, account{queue, queue.ready + queue.pending}).first->second;
    for (const auto& [id, counters] : queue.links) {
      auto before = one.last.links[id];
      if (counters.forwarded < before.forwarded) {
        one.has_lost_count = true;
        before = {};
      }
      one.arrived += counters.forwarded - before.forwarded;
      one.has_returned = one.has_returned || counters.returned > before.returned;
    }
    one.last = queue;
    one.short_readings = queue.left() == 0 && one.shortfall() != 0 ? one.short_readings + 1 : 0;
  }
}

void tally::on_stalled() {
  is_stalled_ = true;
  for (auto& [name, one] : accounts_) {
    if (!one.last.has_shovel || one.last.pending == 0) continue;
    one.has_returned = true;
    one.last.pending = 0;
  }
}

bool tally::is_unsettled(const object_name& queue) const {
  constexpr unsigned readings_max = 8;
  const auto found = accounts_.find(queue);
  return found != accounts_.end() && found->second.short_readings != 0 &&
         found->second.short_readings < readings_max;
}

bool tally::is_unsettled() const {
  return std::ranges::any_of(accounts_, [this](const auto& each) { return is_unsettled(each.first); });
}

bool tally::awaits_returns() const {
  return std::ranges::any_of(accounts_, [](const auto& each) {
    const auto& one = each.second;
    return one.has_returned && one.arrived + one.last.ready < one.at_start;
  });
}

tally::totals tally::sum() const {
  totals out;
  for (const auto& [name, one] : accounts_) {
    // The two brokers are read at different times, so the counts of a moving queue do not add up.
    const auto missing = is_stalled_ || one.last.left() == 0 ? one.shortfall() : 0;
    out.arrived += one.arrived;
    out.left += one.arrived + missing;
    if (missing == 0) continue;
    (one.has_returned && !one.has_lost_count ? out.vanished : out.unexplained)
        .push_back(counted(missing, "message") + " of queue " + name.shown());
  }
  return out;
}

}  // namespace posthorn::migration
