#include "actors/child_list.hpp"

#include <iterator>

namespace posthorn {

std::optional<child_list::position> child_list::find(std::string_view name) const {
  const auto found = index_.find(name);
  if (found == index_.end()) return std::nullopt;
  return found->second;
}

child_list::position child_list::insert(child_spec spec) {
  std::string name = std::move(spec.name);
  spec.name.clear();
  children_.push_back({.name = std::move(name), .rules = shared(std::move(spec)), .order = ++last_order_});
  const auto it = std::prev(children_.end());
  index_.emplace(it->name, it);
  count(*it, true);
  take_slot(*it);
  return it;
}

// The slot that was left last is given first: a child that is ended to be added again keeps its own.
void child_list::take_slot(supervised_child& c) {
  if (free_slots_.empty()) {
    c.slot = static_cast<std::uint32_t>(slots_.size());
  } else {
    c.slot = free_slots_.back();
    free_slots_.pop_back();
  }
  if (c.slot >= slots_.size()) slots_.resize(std::size_t{c.slot} + 1);
  slots_[c.slot] = &c;
}

void child_list::leave_slot(const supervised_child& c) {
  slots_[c.slot] = nullptr;
  free_slots_.push_back(c.slot);
  while (!slots_.empty() && slots_.back() == nullptr) slots_.pop_back();
}

std::shared_ptr<const child_spec> child_list::shared(child_spec rules) {
  constexpr std::size_t known_max = 16;
  for (const auto& known : known_rules_)
    if (*known == rules) return known;
  auto fresh = std::make_shared<const child_spec>(std::move(rules));
  if (known_rules_.size() < known_max) {
    known_rules_.push_back(fresh);
  } else {
    known_rules_[oldest_rules_] = fresh;
    oldest_rules_ = (oldest_rules_ + 1) % known_max;
  }
  return fresh;
}

void child_list::erase(position it) {
  set_due(it, never);
  count(*it, false);
  leave_slot(*it);
  index_.erase(it->name);
  children_.erase(it);
}

void child_list::count(const supervised_child& c, bool in) {
  const auto change = [in](std::size_t& n) { in ? ++n : --n; };
  if (c.active()) change(active_);
  if (c.state == child_state::backing_off) change(backing_off_);
  if (c.rules->significant && c.live()) change(significant_);
}

void child_list::set_state(supervised_child& c, child_state next, time_point now) {
  count(c, false);
  c.state = next;
  c.since = now;
  count(c, true);
}

void child_list::set_due(position it, time_point when) {
  if (it->due != never) deadlines_.erase({it->due, it->order});
  it->due = when;
  if (when != never) deadlines_.emplace(std::pair{when, it->order}, it);
}

std::optional<child_list::position> child_list::first_due() const {
  if (deadlines_.empty()) return std::nullopt;
  return deadlines_.begin()->second;
}

}  // namespace posthorn
