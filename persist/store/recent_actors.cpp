#include "persist/store/recent_actors.hpp"

#include "persist/lmdb/keys.hpp"

#include <algorithm>
#include <utility>

namespace posthorn {

namespace {

// A timer has an old row, a new row and a name. A removal erases from every table of actors.
constexpr std::size_t pages_per_timer = 3, pages_per_removal = 8;

// An index value has an old row and a new one. A run has up to two for each term of 8 bytes.
std::size_t pages_of_entry(const actor_entry& entry) noexcept {
  return entry.key.starts_with(actor_entry::index_tag) ? 3 + entry.value.size() / 8 : 1;
}

void erase_recent_entries(recent_actor& actor, const std::string& prefix) {
  auto at = actor.entries.lower_bound(prefix);
  while (at != actor.entries.end() && at->first.starts_with(prefix)) at = actor.entries.erase(at);
  if (std::ranges::count(actor.erased_prefixes, prefix) == 0) actor.erased_prefixes.push_back(prefix);
}

void prune_recent_events(recent_actor& actor, std::uint64_t last) {
  actor.events.erase(actor.events.begin(), actor.events.upper_bound(last));
  actor.last_pruned = std::max(actor.last_pruned.value_or(0), last);
}

result<void> write_actor_erasures(write_transaction& txn, const actor_tables& tables,
                                  const recent_actor& actor) {
  for (const auto& prefix : actor.erased_prefixes) {
    if (auto r = tables.entries().erase(txn, {actor.path, prefix}); !r) return r;
  }
  for (const auto& key : actor.erased_keys) {
    if (auto r = tables.entries().write(txn, actor.path, key, nullptr); !r) return r;
  }
  if (auto r = actor.has_cancelled_all ? tables.cancel_timers(txn, actor.path) : result<void>{}; !r) return r;
  return actor.last_pruned ? tables.prune_events(txn, actor.path, *actor.last_pruned) : result<void>{};
}

result<void> write_actor_records(write_transaction& txn, const actor_tables& tables,
                                 const recent_actor& actor) {
  if (auto r = actor.state ? tables.put_state(txn, *actor.state) : result<void>{}; !r) return r;
  for (const auto& [name, timer] : actor.timers) {
    if (auto r = timer ? tables.set_timer(txn, *timer) : tables.cancel_timer(txn, actor.path, name); !r)
      return r;
  }
  for (const auto& [key, value] : actor.entries) {
    if (auto r = tables.entries().write(txn, actor.path, key, &value); !r) return r;
  }
  for (const auto& [number, bytes] : actor.events) {
    if (auto r = tables.append_event(txn, actor.path, number, bytes); !r) return r;
  }
  if (actor.used == sequence{}) return {};
  return tables.put_use(txn, {std::string{actor.path}, actor.mailbox, actor.used});
}

}  // namespace

bool recent_actor::hides_timer(std::string_view name) const {
  return has_cancelled_all || timers.contains(name);
}

bool recent_actor::hides_entry(std::string_view key) const {
  return entries.contains(key) || erased_keys.contains(key) ||
         std::ranges::any_of(erased_prefixes, [key](const auto& prefix) { return key.starts_with(prefix); });
}

bool recent_actor::hides_event(std::uint64_t number) const {
  return (last_pruned && number <= *last_pruned) || events.contains(number);
}

std::optional<std::string> recent_actor::first_kept_key(std::string from) const {
  for (;;) {
    const auto hiding =
        std::ranges::find_if(erased_prefixes, [&from](const auto& one) { return from.starts_with(one); });
    if (hiding == erased_prefixes.end()) return from;
    from = hiding->substr(0, hiding->find_last_not_of('\xff') + 1);
    if (from.empty()) return std::nullopt;
    from.back() = static_cast<char>(static_cast<unsigned char>(from.back()) + 1);
  }
}

std::vector<timer_record> recent_actor::list_timers(std::size_t count_max) const {
  std::vector<timer_record> out;
  for (const auto& [name, timer] : timers) {
    if (timer && out.size() < count_max) out.push_back(*timer);
  }
  return out;
}

std::vector<actor_entry> recent_actor::list_entries(const entry_range& which) const {
  std::vector<actor_entry> out;
  for (auto at = entries.lower_bound(std::max(which.prefix, which.from));
       at != entries.end() && at->first.starts_with(which.prefix) && out.size() < which.count_max; ++at)
    out.push_back({at->first, at->second});
  return out;
}

std::vector<actor_event> recent_actor::list_events(std::uint64_t from, std::size_t count_max) const {
  std::vector<actor_event> out;
  for (auto at = events.lower_bound(from); at != events.end() && out.size() < count_max; ++at)
    out.push_back({std::string{path}, at->first, at->second});
  return out;
}

void turn_cost::add(const atomic_writes& turn) noexcept {
  constexpr std::size_t row_size = 48;
  const auto add_rows = [this](std::size_t count, std::size_t key_size, std::size_t value_size) {
    size += count * (row_size + key_size) + value_size;
    page_count += count;
  };
  for (const auto& one : turn.states) {
    size += one.now.footprint();
    page_count += one.forget ? pages_per_removal : 1;
  }
  for (const auto& [timer, cancel] : turn.timers)
    add_rows(pages_per_timer, timer.path.size() + timer.name.size(),
             timer.message ? timer.message->bytes().size() : 0);
  for (const auto& [path, entry, what] : turn.entries)
    add_rows(pages_of_entry(entry), path.size() + entry.key.size(), entry.value.size());
  for (const auto& one : turn.events) add_rows(1, one.path.size(), one.bytes.size());
  page_count += turn.prune_events.size() + turn.uses.size();
}

bool is_small_turn(const atomic_writes& turn) noexcept {
  constexpr std::size_t size_max = std::size_t{256} << 10U;
  turn_cost cost;
  cost.add(turn);
  return cost.size <= size_max;
}

// Each step takes the cost of a change back if an earlier turn has paid for the same record.
void recent_actors::add(const atomic_writes& turn) {
  cost_.add(turn);
  for (const bool removes : {true, false}) {
    for (const auto& one : turn.states) {
      if (one.forget == removes) add_state(one);
    }
  }
  for (const auto& one : turn.timers) add_timer(one);
  for (const auto& one : turn.entries) add_entry(one);
  for (const auto& one : turn.events) {
    auto& events = actor_at(one.path).events;
    if (!events.empty()) --cost_.page_count;
    events.insert_or_assign(events.end(), one.number, one.bytes);
  }
  for (const auto& [path, last] : turn.prune_events) prune_recent_events(actor_at(path), last);
  for (const auto& one : turn.uses) {
    auto& actor = owner_at(one.path, one.mailbox);
    if (actor.used != sequence{}) --cost_.page_count;
    actor.used = std::max(actor.used, one.used);
  }
}

recent_actor& recent_actors::actor_at(const std::string& path) {
  if (last_changed_ == nullptr || last_changed_->path != path) {
    auto& [key, actor] = *actors_.try_emplace(path).first;
    actor.path = key;
    last_changed_ = &actor;
  }
  return *last_changed_;
}

recent_actor& recent_actors::owner_at(const std::string& path, mailbox_id mailbox) {
  auto& owner = owners_[mailbox];
  if (owner == nullptr || owner->path != path) owner = &actor_at(path);
  if (std::exchange(owner->mailbox, mailbox) != mailbox) owner->used = {};
  last_changed_ = owner;
  return *owner;
}

void recent_actors::add_state(const state_write& write) {
  auto& actor = owner_at(write.now.path, write.now.mailbox);
  if (actor.state) {
    cost_.size -= actor.state->footprint();
    --cost_.page_count;
  }
  actor.is_removed = write.forget;
  if (!write.forget) {
    actor.state = write.now;
    return;
  }
  removals_.states.push_back(write);
  actor.state.reset();
  actor.used = {};
  cancel_timers(actor);
  erase_recent_entries(actor, {});
  prune_recent_events(actor, UINT64_MAX);
}

void recent_actors::add_timer(const timer_write& write) {
  auto& actor = actor_at(write.timer.path);
  if (write.timer.name.empty()) return cancel_timers(actor);
  const auto [at, is_first] = actor.timers.try_emplace(write.timer.name);
  if (!is_first) cost_.page_count -= pages_per_timer;
  auto& timer = at->second;
  if (timer) timers_.erase(&*timer);
  if (write.cancel) return timer.reset();
  timers_.insert(timers_.end(), &timer.emplace(write.timer));
}

void recent_actors::cancel_timers(recent_actor& actor) {
  for (const auto& [name, timer] : actor.timers) {
    if (timer) timers_.erase(&*timer);
  }
  actor.timers.clear();
  actor.has_cancelled_all = true;
}

void recent_actors::add_entry(const entry_write& write) {
  auto& actor = actor_at(write.path);
  const auto& [key, value] = write.entry;
  if (write.what == entry_write::action::erase_prefix) return erase_recent_entries(actor, key);
  const bool puts = write.what == entry_write::action::put;
  const bool had_opposite = (puts ? actor.erased_keys.erase(key) : actor.entries.erase(key)) != 0;
  const bool is_first =
      puts ? actor.entries.insert_or_assign(key, value).second : actor.erased_keys.insert(key).second;
  if (had_opposite || !is_first) cost_.page_count -= pages_of_entry(write.entry);
}

result<void> recent_actors::write(write_transaction& txn, const actor_tables& tables) const {
  std::vector<const recent_actor*> in_order;
  in_order.reserve(actors_.size());
  for (const auto& [path, actor] : actors_) in_order.push_back(&actor);
  std::ranges::sort(in_order, {}, &recent_actor::path);
  for (const auto* const actor : in_order) {
    if (auto r = actor->is_removed ? result<void>{} : write_actor_erasures(txn, tables, *actor); !r) return r;
    if (auto r = write_actor_records(txn, tables, *actor); !r) return r;
  }
  return {};
}

const recent_actor* recent_actors::find(std::string_view path) const {
  const auto found = actors_.find(path);
  return found == actors_.end() ? nullptr : &found->second;
}

const recent_actor* recent_actors::find(mailbox_id mailbox) const {
  const auto found = owners_.find(mailbox);
  return found == owners_.end() ? nullptr : found->second;
}

std::vector<timer_record> recent_actors::timers_due(std::int64_t until, std::size_t count_max,
                                                    std::int64_t from, std::string_view from_path) const {
  std::vector<timer_record> out;
  const timer_record first{std::string{from_path}, {}, from, 0, nullptr};
  for (auto at = timers_.lower_bound(&first);
       at != timers_.end() && (*at)->due <= until && out.size() < count_max; ++at)
    out.push_back(**at);
  return out;
}

std::vector<std::string> recent_actors::select(const actor_selection& which, bool with_forgotten) const {
  const auto key = actor_entry::index_tag + which.index;
  const auto matches = [&](const recent_actor& actor) {
    if (which.index.empty())
      return actor.state && (with_forgotten || actor.state->life != actor_life::forgotten);
    const auto entry = actor.entries.find(key);
    return entry != actor.entries.end() && as_text(entry->second) == which.value &&
           actor.path.find('/', which.prefix.size()) == std::string_view::npos;
  };
  std::vector<std::string_view> found;
  for (const auto& [path, actor] : actors_) {
    if (path.starts_with(which.prefix) && path > which.after && matches(actor) &&
        (!which.accepts || which.accepts(path)))
      found.emplace_back(path);
  }
  count_skipped(actors_.size());
  const auto end = found.begin() + static_cast<std::ptrdiff_t>(std::min(found.size(), which.count_max));
  std::partial_sort(found.begin(), end, found.end());
  return {found.begin(), end};
}

std::vector<std::string> recent_actors::scan_index(const index_scan& scan) const {
  const auto key = actor_entry::index_tag + scan.index;
  std::vector<std::string> out;
  for (const auto& [path, actor] : actors_) {
    const auto entry = path.starts_with(scan.prefix) ? actor.entries.find(key) : actor.entries.end();
    if (entry == actor.entries.end()) continue;
    const auto value = as_text(entry->second);
    if (value.size() != scan.value.size() + scan.sort_key_size || !value.starts_with(scan.value)) continue;
    auto position = std::string{value.substr(scan.value.size())}.append(path, scan.prefix.size());
    if (scan.covers(position)) out.push_back(std::move(position));
  }
  count_skipped(actors_.size());
  const auto end = out.begin() + static_cast<std::ptrdiff_t>(std::min(out.size(), scan.count_max));
  std::partial_sort(out.begin(), end, out.end(),
                    [&scan](const auto& a, const auto& b) { return scan.precedes(a, b); });
  out.erase(end, out.end());
  return out;
}

}  // namespace posthorn
