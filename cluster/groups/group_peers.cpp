#include "cluster/groups/group_peers.hpp"

#include <algorithm>

namespace posthorn::cluster {

group_peers::time group_peers::awake_time() {
  const auto now = network_.now(), passed = now - std::exchange(looked_at_, now);
  awake_ += std::min(passed, tick_ + 2 * group_tick);
  if (passed >= group_silence_max - quiet_tick) pause_ends_ = {pause_ends_[1], pause_ends_[2], now};
  if (passed >= group_silence_max) {
    back_at_ = awake_;
    met_.clear();
  }
  return awake_;
}

bool group_peers::is_starved() const {
  return pause_ends_.front() != time{0} && looked_at_ - pause_ends_.front() < std::chrono::seconds{10};
}

group_peers::time group_peers::back_at() {
  awake_time();
  return back_at_;
}

std::optional<node_number> group_peers::number_of(store_id store) const noexcept {
  for (const auto& one : roster_->members) {
    if (one.store == store) return one.number;
  }
  return std::nullopt;
}

store_id group_peers::store_of(node_number number) const noexcept {
  const auto* found = roster_->find(number);
  return found != nullptr ? found->store : store_id{};
}

bool group_peers::is_standby(store_id store) const noexcept {
  const auto number = number_of(store);
  return number && roster_->is_standby(*number);
}

const group_peers::neighbour* group_peers::find(store_id store) const {
  const auto number = number_of(store);
  const auto found = number ? up_.find(*number) : up_.end();
  return found != up_.end() ? &found->second : nullptr;
}

std::string group_peers::name_of(store_id store) const {
  const auto number = number_of(store);
  return number ? roster_->find(*number)->name : std::string{};
}

const node_standing& group_peers::standing_of(store_id store) const {
  static const node_standing untold;
  const auto number = number_of(store);
  const auto found = number ? standings_.find(*number) : standings_.end();
  return found != standings_.end() ? found->second : untold;
}

bool group_peers::is_fit(store_id store) const {
  const auto its = condition_of(store);
  return reaches(store) && !its.is_full() && !its.is_unfit && !its.is_leaving &&
         !standing_of(store).is_drained;
}

void group_peers::on_up(node_number node) {
  up_[node] = {awake_time()};
  met_.insert(node);
}

bool group_peers::on_frame(node_number from, const groups_frame& what) {
  auto& one = up_[from];
  one.heard_at = awake_time();
  one.misses_us = what.misses_receiver;
  one.last_sent_at = what.sent_at;
  one.damaged = what.damaged;
  one.write_time = what.write_time;
  one.arrived_at = network_.now();
  if (const auto now = static_cast<std::uint64_t>(one.arrived_at.count()); what.echo != 0)
    one.measure(time{static_cast<time::rep>(now - std::min(now, what.echo))}, one.arrived_at);
  const bool was_lost = std::exchange(one.is_lost, false);
  return std::exchange(one.condition, what.condition) != what.condition || was_lost;
}

// The frames that have piled up during a pause give only one sample.
void group_peers::neighbour::measure(time sample, time now) {
  if (now - measured_at < 4 * group_tick) return;
  measured_at = now;
  std::rotate(round_trips.begin(), round_trips.begin() + 1, round_trips.end());
  round_trips.back() = sample;
  auto sorted = round_trips;
  std::sort(sorted.begin(), sorted.end());
  round_trip = sorted[sorted.size() / 2];
}

group_peers::time group_peers::round_trip_to(store_id store) const {
  const auto* one = find(store);
  return one != nullptr && !one->is_lost && !one->misses_us ? one->round_trip : time{0};
}

group_peers::time group_peers::round_trip_to_majority(const replica_set& replicas,
                                                      const std::function<bool(store_id)>& answers) const {
  std::vector<time> reached;
  std::size_t voters = 0;
  for (const auto& one : replicas) {
    if (!one.votes) continue;
    ++voters;
    if (reaches(one.store) && (!answers || answers(one.store))) reached.push_back(round_trip_to(one.store));
  }
  std::sort(reached.begin(), reached.end());
  return reached.size() > voters / 2 ? reached[voters / 2] : time{0};
}

group_peers::time group_peers::write_time_of(store_id store) const {
  if (store == self_) return write_time_;
  const auto* one = find(store);
  return one != nullptr ? one->write_time : time{0};
}

cluster_pace group_peers::pace() const {
  // No timeout waits for a node that is slower.
  constexpr cluster_pace slowest{time{2000}, time{4000}};
  cluster_pace out;
  for (const auto& [number, one] : up_) {
    if (one.is_lost || one.misses_us || roster_->is_standby(number)) continue;
    out.round_trip = std::clamp(one.round_trip, out.round_trip, slowest.round_trip);
    out.write_time = std::clamp(one.write_time, out.write_time, slowest.write_time);
  }
  return out;
}

void group_peers::lose(node_number node) {
  if (const auto found = up_.find(node); found != up_.end()) found->second.is_lost = true;
}

std::vector<node_number> group_peers::newly_silent() {
  std::vector<node_number> silent;
  for (const auto& [number, one] : up_) {
    if (!one.is_lost && awake_time() - one.heard_at >= group_silence_max) silent.push_back(number);
  }
  return silent;
}

bool group_peers::is_any_overdue() {
  return std::any_of(up_.begin(), up_.end(), [now = awake_time()](const auto& one) {
    return !one.second.is_lost && now - one.second.heard_at >= 2 * quiet_tick;
  });
}

void group_peers::excuse_silence() {
  awake_time();
  pause_ends_ = {};
  for (auto& [number, one] : up_) {
    one.heard_at = awake_time();
    met_.insert(number);
  }
}

bool group_peers::hears(node_number node) const {
  if (!network_.is_up(node))
    return store_of(node) == self_ || (!met_.contains(node) && awake_ - back_at_ < group_silence_max);
  // Other listeners of the links may ask before `on_up` has come here.
  const auto found = up_.find(node);
  return found == up_.end() || !found->second.is_lost;
}

bool group_peers::hears(store_id store) const {
  const auto* one = find(store);
  return one != nullptr ? !one->is_lost : store == self_;
}

bool group_peers::reaches(store_id store) const {
  const auto* one = find(store);
  return one != nullptr ? !one->is_lost && !one->misses_us : store == self_;
}

bool group_peers::has_room(store_id store) const {
  const auto number = number_of(store);
  return number && network_.has_room(*number, topic::groups);
}

node_condition group_peers::condition_of(store_id store) const {
  if (store == self_) return own_;
  const auto* one = find(store);
  return one != nullptr ? one->condition : node_condition{};
}

std::uint64_t group_peers::last_sent_at(store_id store) const {
  const auto* one = find(store);
  return one != nullptr ? one->last_sent_at : 0;
}

bool group_peers::is_damaged(store_id store, group_id group) const {
  const auto* one = find(store);
  if (one == nullptr && store != self_) return false;
  const auto& all = store == self_ ? own_damaged_ : one->damaged;
  return std::find(all.begin(), all.end(), group) != all.end();
}

void group_peers::tell_check(const replica_check& check) {
  for (auto& [number, one] : up_) one.checks.push_back(check);
}

void group_peers::add(group_note sent) {
  const auto number = number_of(sent.note.peer);
  if (number && up_.contains(*number)) up_[*number].waiting.push_back(std::move(sent));
}

void group_peers::ask_all_to_spread() {
  for (auto& [number, one] : up_) one.orders = {.asks_to_spread = true};
}

void group_peers::tell_placed(node_number node, group_id group) {
  if (const auto found = up_.find(node); found != up_.end()) found->second.orders.placed.push_back(group);
}

void group_peers::flush(const std::optional<std::vector<leader_claim>>& claims) {
  for (auto& [number, one] : up_) {
    if (one.waiting.empty() && !claims) continue;
    const auto now = static_cast<std::uint64_t>(network_.now().count());
    const auto held = now - static_cast<std::uint64_t>(one.arrived_at.count());
    const auto echo = one.last_sent_at != 0 ? one.last_sent_at + held : 0;
    network_.send(number, topic::groups,
                  to_frame(groups_frame{now, own_, std::exchange(one.waiting, {}), claims, one.is_lost,
                                        std::exchange(one.orders, {}), own_damaged_,
                                        std::exchange(one.checks, {}), echo, write_time_}));
  }
}

bool group_peers::has_room_for_copies(store_id other) const {
  const auto number = number_of(other);
  return number && network_.has_room(*number, topic::copies);
}

void group_peers::send(store_id to, const copy_frame& what) {
  if (const auto number = number_of(to)) network_.send(*number, topic::copies, to_frame(what));
}

}  // namespace posthorn::cluster
