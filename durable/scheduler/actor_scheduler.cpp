#include "durable/scheduler/actor_scheduler.hpp"

#include "base/result.hpp"
#include "broker/interfaces/actor_names.hpp"

#include <algorithm>
#include <numeric>
#include <optional>
#include <utility>

namespace posthorn {

namespace {

constexpr std::array waiting_activities{awake_state::called, awake_state::begun, awake_state::queued};

constexpr bool is_waiting(awake_state is) noexcept { return is <= awake_state::queued; }

constexpr bool is_working(awake_state is) noexcept {
  return is >= awake_state::starting && is <= awake_state::busy;
}

constexpr std::int64_t expecting_time(std::int64_t idle_after) noexcept {
  return idle_after == 0 ? actor_scheduler::patience : std::min(idle_after, actor_scheduler::patience);
}

// Sleepers of this cause wait behind the awake actors of the returned state, and those before it.
constexpr awake_state place_of(wait_cause cause) noexcept {
  return static_cast<awake_state>(std::min(cause, wait_cause::queued));
}

}  // namespace

std::size_t actor_scheduler::kind_state::waiting_count(awake_state last) const {
  std::size_t out = 0;
  for (const auto is : waiting_activities) out += is <= last ? actors[is].size() : 0;
  return out;
}

std::uint64_t actor_scheduler::kind_state::waiting_size(awake_state last) const {
  std::uint64_t out = 0;
  for (const auto is : waiting_activities) out += is <= last ? sizes[is] : 0;
  return out;
}

actor_scheduler::kind_state& actor_scheduler::kind_named(std::string_view name) {
  if (const auto found = kinds_.find(name); found != kinds_.end()) return found->second;
  auto& added = kinds_[std::string{name}];
  added.name = name;
  return added;
}

void actor_scheduler::set_kind(const std::string& kind, std::int64_t idle_after, std::string service) {
  auto& own = kind_named(kind);
  own.idle_after = idle_after;
  own.service = std::move(service);
  own.is_runnable = true;
  ++own.release;
  note_due(0);
}

void actor_scheduler::set_memory_low(bool is_low) {
  is_memory_low_ = is_low;
  evict_for_budget();
  note_due(0);
}

// --- actors that are awake ---

actor_scheduler::handle actor_scheduler::add(std::string_view kind, std::weak_ptr<void> owner,
                                             std::uint64_t size, bool is_admitted) {
  auto& of = kind_named(kind);
  auto& starting = of.actors[awake_state::starting];
  const auto added = starting.insert(
      starting.end(),
      {.kind = &of, .owner = std::move(owner), .is_admitted = is_admitted, .is_opening = is_admitted});
  of.opening += is_admitted ? 1 : 0;
  of.admitted_count += is_admitted ? 1 : 0;
  move(added, awake_state::starting, size);
  evict_for_budget();
  return added;
}

void actor_scheduler::move(handle which, awake_state next, std::uint64_t size) {
  auto& of = *which->kind;
  const bool has_waited = of.waiting_count() != 0;
  for (auto* const sizes : {&of.sizes, &sizes_}) {
    (*sizes)[which->is] -= which->size;
    (*sizes)[next] += size;
  }
  if (which->is_admitted && is_working(which->is)) {
    --of.admitted_count;
    of.admitted_size -= which->size;
  }
  if (next == awake_state::resting) which->is_admitted = false;
  if (which->is_admitted && is_working(next)) {
    ++of.admitted_count;
    of.admitted_size += size;
  }
  of.actors[next].splice(of.actors[next].end(), of.actors[which->is], which);
  which->is = next;
  which->size = size;
  if (next != awake_state::starting && next != awake_state::expecting &&
      std::exchange(which->is_opening, false))
    --of.opening;
  if (has_waited != (of.waiting_count() != 0)) has_waited ? --waiting_kinds_ : ++waiting_kinds_;
  note_places(of);
}

void actor_scheduler::set_trouble(actor& of, actor_trouble next) {
  const auto count_of = [&of](actor_trouble which) -> auto& {
    return which == actor_trouble::failing ? of.kind->failing : of.kind->stopped;
  };
  if (of.trouble != actor_trouble::none) --count_of(of.trouble);
  if (next != actor_trouble::none) ++count_of(next);
  of.trouble = next;
}

bool actor_scheduler::report(handle which, const activity_report& news, std::int64_t now) {
  expects(news.is != awake_state::starting && news.is != awake_state::leaving,
          "only the scheduler sets these");
  auto& of = *which->kind;
  now_ = now;
  set_trouble(*which, news.trouble);
  const bool may_leave = is_waiting(news.is) || news.is == awake_state::resting;
  const auto next = may_leave && which->started_tasks != 0 ? awake_state::pinned : news.is;
  // An actor that waits keeps its place.
  const bool stays = which->is == next ? is_waiting(next)
                                       : which->is == awake_state::leaving && next == news.is && may_leave;
  if (!stays) {
    which->is_frozen = false;
    which->since = now;
    move(which, next, news.size);
    if (next == awake_state::expecting) note_due(now + expecting_time(of.idle_after));
    if (next == news.is && may_leave) note_expiry(of, now);
    if (next == awake_state::queued && !which->is_admitted) {
      // It must not overtake the sleepers.
      const auto asleep = sleepers_.totals(of.name);
      if (asleep.of(wait_cause::queued) + asleep.of(wait_cause::untried) != 0) evict(which);
    }
    while (evict_beyond_window(of, awake_state::queued)) continue;
    evict_for_budget();
  }
  if (which->is != awake_state::leaving) return false;
  std::erase_if(evicted_, [&](const auto& one) {
    return !one.owner_before(which->owner) && !which->owner.owner_before(one);
  });
  return which->is_frozen = true;
}

bool actor_scheduler::freeze(handle which) { return which->is_frozen = which->started_tasks == 0; }

void actor_scheduler::evict_if_resting(handle which) {
  if (which->is == awake_state::resting) evict(which);
}

bool actor_scheduler::begin_task(handle which) {
  if (which->is_frozen) return false;
  ++which->started_tasks;
  if (is_waiting(which->is) || which->is == awake_state::resting || which->is == awake_state::leaving)
    move(which, awake_state::pinned, which->size);
  return true;
}

void actor_scheduler::end_task(handle which) {
  expects(which->started_tasks != 0, "only a task that has started ends");
  --which->started_tasks;
}

void actor_scheduler::remove(handle which) {
  set_trouble(*which, actor_trouble::none);
  move(which, awake_state::leaving, 0);
  which->kind->actors[awake_state::leaving].erase(which);
}

bool actor_scheduler::is_crowded(handle which) const {
  const auto& of = *which->kind;
  const auto working =
      of.sizes[awake_state::starting] + of.sizes[awake_state::expecting] + of.sizes[awake_state::busy];
  return !which->is_admitted && of.is_runnable && working > budget();
}

// --- eviction ---

void actor_scheduler::evict(handle which) {
  expects(which->started_tasks == 0, "S1: an actor with an open task stays");
  move(which, awake_state::leaving, which->size);
  evicted_.push_back(which->owner);
  ++eviction_count_;
}

// The kinds whose actors wait share half of the budget.
std::uint64_t actor_scheduler::share() const noexcept {
  return budget() / 2 / std::max<std::size_t>(waiting_kinds_, 2);
}

std::size_t actor_scheduler::window() const noexcept {
  return std::clamp<std::size_t>(share() / actor_size, 1, window_max);
}

// Evicts the newest, because the oldest get the next credit. Returns false if none has to leave.
bool actor_scheduler::evict_beyond_window(kind_state& of, awake_state is) {
  auto& all = of.actors[is];
  if (all.size() <= window_max && (all.size() <= 1 || of.sizes[is] <= share())) return false;
  // An actor that was admitted beyond the window needs the time to ask a worker of another node.
  const auto newest = std::find_if(all.rbegin(), all.rend(), [this](const actor& one) {
    return !one.is_admitted || one.since + patience / 2 <= now_;
  });
  if (newest != all.rend()) evict(std::prev(newest.base()));
  return newest != all.rend();
}

void actor_scheduler::evict_for_budget() {
  const auto evict_waiting = [this] {
    for (const auto is : {awake_state::queued, awake_state::begun, awake_state::called}) {
      for (auto one = kinds_.begin(); sizes_[is] != 0 && one != kinds_.end(); ++one) {
        if (evict_beyond_window(one->second, is)) return true;
      }
    }
    return false;
  };
  while (used() - sizes_[awake_state::leaving] > budget()) {
    // Pinned actors must not leave all others without a cache.
    const bool has_resting = sizes_[awake_state::resting] > budget() / 8;
    const auto waiting =
        sizes_[awake_state::called] + sizes_[awake_state::begun] + sizes_[awake_state::queued];
    if ((!has_resting || waiting > budget() / 2) && evict_waiting()) continue;
    if (!has_resting) return;
    std::optional<handle> least_recent;
    for (auto& [name, one] : kinds_) {
      auto& own = one.actors[awake_state::resting];
      if (!own.empty() && (!least_recent || own.front().since < (*least_recent)->since))
        least_recent = own.begin();
    }
    evict(least_recent.value());
  }
}

// The time is rounded up, so that many actors share one call of `on_time`.
void actor_scheduler::note_expiry(const kind_state& of, std::int64_t since) {
  if (of.idle_after == 0) return;
  const auto step = std::clamp<std::int64_t>(of.idle_after / 16, 1, 100);
  note_due((since + of.idle_after + step - 1) / step * step);
}

void actor_scheduler::expire(kind_state& of, awake_state is, std::int64_t now) {
  auto& all = of.actors[is];
  while (!all.empty() && of.idle_after != 0 && all.front().since + of.idle_after <= now) evict(all.begin());
  if (!all.empty()) note_expiry(of, all.front().since);
}

std::vector<std::pair<std::string, std::string>> actor_scheduler::on_time(std::int64_t now) {
  due_ = never;
  now_ = now;
  std::vector<std::pair<std::string, std::string>> out;
  for (auto& [name, of] : kinds_) {
    // The caller fills the places that become free here, so they need no further call.
    of.wants_place = awake_state::starting;
    // The message has not come, as after a turn that failed.
    auto& expecting = of.actors[awake_state::expecting];
    while (!expecting.empty() && expecting.front().since + expecting_time(of.idle_after) <= now) {
      const auto first = expecting.begin();
      first->since = now;
      move(first, first->started_tasks == 0 ? awake_state::resting : awake_state::pinned, first->size);
    }
    if (!expecting.empty()) note_due(expecting.front().since + expecting_time(of.idle_after));
    expire(of, awake_state::resting, now);
    while (evict_beyond_window(of, awake_state::queued)) continue;
    if (of.waiting_count() != 0 || (of.is_runnable && sleepers_.totals(name).actors != 0))
      out.emplace_back(name, of.service);
  }
  evict_for_budget();
  return out;
}

// --- waking ---

// A slow disk keeps actors busy, and a slow thread keeps them from starting.
bool actor_scheduler::has_memory(const kind_state& of) const { return of.admitted_size <= budget() / 4; }

bool actor_scheduler::has_memory(std::string_view kind) const {
  const auto found = kinds_.find(kind);
  return found != kinds_.end() && has_memory(found->second);
}

std::size_t actor_scheduler::free_places(const kind_state& of, awake_state behind) const {
  const auto taken = of.waiting_count(behind) + of.opening;
  if (!has_memory(of) || taken >= window() || of.opening >= opening_max ||
      (taken != 0 && of.waiting_size(behind) >= share()))
    return 0;
  return std::min(window() - taken, opening_max - of.opening);
}

// Actors wake in groups, which share the reads of the list and a commit.
void actor_scheduler::note_places(const kind_state& of) {
  if (of.wants_place == awake_state::starting || due_ == 0) return;
  if (free_places(of, of.wants_place) >= std::min(opening_max, window() + 1) / 2) note_due(0);
}

// S4: returns how many may wake although they have no place.
std::size_t actor_scheduler::extra_places(const kind_state& of, std::int64_t& refused_since,
                                          std::int64_t now) {
  // A few handlers that never return must not stop a kind with a small budget.
  constexpr std::uint64_t stuck_max = 16;
  const bool is_over = refused_since != 0 && refused_since + patience <= now;
  if (refused_since == 0 || is_over) refused_since = now;
  note_due(refused_since + patience);
  if (!is_over) return 0;
  return has_memory(of) ? (window() + 7) / 8 : of.admitted_count < stuck_max ? 1 : 0;
}

bool actor_scheduler::can_run(const kind_state& of, const sleeper_facts& one, std::int64_t now) {
  if (one.cause < wait_cause::untried) return of.supply.has_workers;
  if (one.cause == wait_cause::untried || one.release < of.release) return true;
  if (one.cause == wait_cause::stopped) return one.until < of.supply.generation;
  const auto due = static_cast<std::int64_t>(one.until);
  if (due > now) note_due(due);
  return due <= now;
}

void actor_scheduler::put_sleeper(sleeper one, std::int64_t now) {
  auto& of = kind_named(kind_in_name(one.name));
  // The caller of `on_time` has to watch the kind's workers from now on.
  if (of.is_runnable && sleepers_.totals(of.name).actors == 0) note_due(0);
  if (of.is_runnable && can_run(of, one, now)) {
    of.wants_place = std::min(of.wants_place, place_of(one.cause));
    note_due(now + patience);
    note_places(of);
  }
  sleepers_.put(std::move(one));
}

std::vector<sleeper> actor_scheduler::choose_sleepers(std::string_view kind, kind_supply supply,
                                                      std::int64_t now) {
  auto& of = kind_named(kind);
  of.supply = supply;
  // With workers, another actor would only take the place. They may be gone at the next look.
  if (!supply.has_workers) {
    for (const auto is : waiting_activities) expire(of, is, now);
  } else if (of.waiting_count() != 0) {
    note_expiry(of, now + patience);
  }
  std::vector<sleeper> out;
  const auto totals = of.is_runnable ? sleepers_.totals(kind) : sleeper_totals{};
  std::array causes{wait_cause::called,  wait_cause::begun,   wait_cause::queued,
                    wait_cause::untried, wait_cause::delayed, wait_cause::stopped};
  // The last four share the same places, and each in its turn comes first.
  std::rotate(causes.begin() + 2, causes.begin() + 2 + of.rotation++ % 4, causes.end());
  for (const auto cause : causes) {
    auto& refused_since = of.refused_since[static_cast<std::size_t>(cause)];
    const auto places = std::max(free_places(of, place_of(cause)), out.size()) - out.size();
    auto left = places;
    bool has_more = false;
    if (totals.of(cause) != 0) {
      sleepers_.each_waiting(kind, cause, [&](const sleeper& one) {
        if (!can_run(of, one, now)) return false;
        if (places == 0 && !has_more) left = extra_places(of, refused_since, now);
        has_more = true;
        if (left == 0) return false;
        --left;
        out.push_back(one);
        return true;
      });
    }
    if (places != 0 || !has_more) refused_since = 0;
    if (!has_more) continue;
    // The chosen ones count, too, because the caller may stop before it has woken all.
    of.wants_place = std::min(of.wants_place, place_of(cause));
    note_due(now + patience);
  }
  return out;
}

bool actor_scheduler::admit(std::string_view kind, std::int64_t now) {
  auto& of = kind_named(kind);
  auto& refused_since = of.refused_since.back();
  if (free_places(of, awake_state::queued) != 0) {
    refused_since = 0;
    of.extra_admissions = 0;
    return true;
  }
  of.wants_place = std::min(of.wants_place, awake_state::queued);
  of.extra_admissions = std::max(of.extra_admissions, extra_places(of, refused_since, now));
  if (of.extra_admissions == 0) return false;
  --of.extra_admissions;
  return true;
}

// --- reports ---

std::uint64_t actor_scheduler::used() const noexcept { return std::reduce(sizes_.begin(), sizes_.end()); }

bool actor_scheduler::is_draining() const {
  return std::ranges::any_of(kinds_,
                             [](const auto& one) { return one.second.wants_place != awake_state::starting; });
}

std::vector<kind_load> actor_scheduler::loads() const {
  std::vector<kind_load> out;
  for (const auto& [name, of] : kinds_) {
    auto& one = out.emplace_back();
    one.kind = name;
    one.service = of.service;
    for (const auto& all : of.actors) one.awake += all.size();
    one.pinned = of.actors[awake_state::pinned].size();
    one.size = std::reduce(of.sizes.begin(), of.sizes.end());
    one.asleep = sleepers_.totals(name);
    one.failing = of.failing + one.asleep.failing;
    one.stopped = of.stopped + one.asleep.stopped;
    one.head_since = sleepers_.head_since(name);
    one.stands_since = sleepers_.stands_since(name);
    if (const auto due = waiting_reminders_.find(name); due != waiting_reminders_.end())
      one.reminder_since = due->second;
  }
  return out;
}

}  // namespace posthorn
