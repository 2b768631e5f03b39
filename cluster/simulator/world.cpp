#include "cluster/simulator/world.hpp"

namespace posthorn::cluster::simulated {

world::world(std::uint64_t seed, std::size_t count)
    : time{{seed}}, net{time, std::vector<node_links*>(count)}, machines(count) {}

world::~world() {
  time.is_traced = false;
  for (auto& one : machines) {
    if (one.running != nullptr) std::exchange(one.running, nullptr)->crash();
  }
}

// --- time ---

bool world::run_until(ms limit, const std::function<bool()>& is_done) {
  const bool is_reached = advance(limit, is_done);
  if (!time.failure.empty()) throw std::runtime_error{time.failure};
  return is_reached;
}

bool world::advance(ms limit, const std::function<bool()>& is_done) {
  const auto end = time.now + limit;
  note_troubles();
  try {
    while (time.failure.empty()) {
      if (is_done()) return true;
      // What comes next may find the nodes in the middle of their work.
      if ((time.now >= end && time.chance.one_in(8)) || !step(end)) break;
    }
  } catch (const std::exception& thrown) {
    time.fail("no node gives up", thrown.what());
  }
  return false;
}

std::optional<std::size_t> world::run_to_point(std::string_view point, ms limit) {
  awaited_point_ = point;
  point_reached_by_.reset();
  run_until(limit, [this] { return point_reached_by_.has_value(); });
  awaited_point_.clear();
  return point_reached_by_;
}

void world::note_point(std::size_t place, std::string_view point) {
  if (point != awaited_point_) return;
  time.say("== " + name_at(place) + " reaches " + awaited_point_);
  point_reached_by_ = place;
}

// Each machine has two threads, and the world's own events are one more.
bool world::step(ms end) {
  std::array<std::size_t, 2 * (machines_max + 1)> due{};
  std::size_t due_count = 0;
  auto next = end;
  const auto offer = [&](std::size_t thread, ms when) {
    if (when <= time.now) due[due_count++] = thread;
    next = std::min(next, when);
  };
  const auto own = 2 * machines.size();
  if (!events_.empty()) offer(own, events_.begin()->first);
  for (const auto& one : machines) {
    if (one.running == nullptr || !one.running->runs()) continue;
    offer(2 * one.running->place, one.running->wires->next_work());
    offer(2 * one.running->place + 1, one.running->next_work_of_actors());
  }
  if (due_count == 0) {
    if (time.now >= end) return false;
    time.now = next;
    steps_at_once_ = 0;
    note_troubles();
    return true;
  }
  if (++steps_at_once_ > 200'000) time.fail("the nodes come to rest", "time stands still");
  const auto thread = due[time.chance.below(due_count)];
  time.mix(thread + static_cast<std::uint64_t>(time.now.count()) * due.size());
  for (const auto& one : machines) {
    if (steps_at_once_ == 1 && one.running != nullptr) one.running->set_clock();
  }
  if (thread == own) {
    events_.extract(events_.begin()).mapped()();
  } else if (thread % 2 == 0) {
    at(thread / 2).wires->step();
  } else {
    at(thread / 2).step_actors();
  }
  return true;
}

// --- faults ---

void world::start(std::size_t place) {
  auto& running = machines[place].running;
  if (running != nullptr) return;
  time.say("== " + name_at(place) + " starts");
  running = processes_.emplace_back(std::make_shared<process>(*this, place)).get();
  if (!running->start()) crash(place);
}

void world::start_all() {
  std::size_t left = machines.size();
  // A start waits within this event, and the next one begins while it does.
  for (std::size_t place = 0; place < machines.size(); ++place) {
    after(time.chance.up_to(5), [this, place, &left] {
      start(place);
      --left;
    });
  }
  run_until(1min, [&] { return left == 0; });
}

void world::crash(std::size_t place) {
  auto& running = machines[place].running;
  if (running == nullptr) return;
  time.say("== " + name_at(place) + " crashes");
  ++time.totals["crashes"];
  on_ending(*running);
  std::exchange(running, nullptr)->crash();
}

void world::wipe(std::size_t place) {
  crash(place);
  time.say("== " + name_at(place) + " is wiped");
  ++time.totals["wiped disks"];
  machines[place] = {.is_blank = true};
}

void world::freeze(std::size_t place, bool is_frozen) {
  if (machines[place].running == nullptr || std::exchange(at(place).wires->is_frozen, is_frozen) == is_frozen)
    return;
  time.say("== " + name_at(place) + (is_frozen ? " freezes" : " thaws"));
}

void world::cut(std::size_t from, std::size_t to) {
  if (from == to) return;
  time.say("== nothing passes from " + name_at(from) + " to " + name_at(to) +
           (net.cuts_refuse ? ", refused" : ""));
  net.cuts.insert({from, to});
  if (net.cuts_refuse) net.review_soon();
}

void world::isolate(std::size_t place) {
  for (std::size_t other = 0; other < machines.size(); ++other) {
    cut(place, other);
    cut(other, place);
  }
}

void world::heal() {
  if (!net.cuts.empty()) time.say("== the network heals");
  net.cuts.clear();
  net.cuts_refuse = false;
}

void world::mend() {
  time.say("== everything is mended");
  heal();
  net.mishap_odds = 0;
  net.delays.clear();
  net.on_groups_frame = nullptr;
  for (std::size_t place = 0; place < machines.size(); ++place) {
    auto& drive = *machines[place].drive;
    drive.log->is_full = false;
    drive.sync_time_max = disk::sync_time_usual;
    drive.sync_delay = drive.log_stands_until = drive.store_stands_until = 0ms;
    freeze(place, false);
  }
  start_all();
}

// --- who is connected ---

bool world::is_isolated(std::size_t place) const {
  for (std::size_t other = 0; other < machines.size(); ++other) {
    if (other != place && net.passes(place, other)) return false;
  }
  return true;
}

// A group of three bears the loss of one node. A node that cannot reach a possible leader counts as cut off.
bool world::is_connected(const process& one) const {
  if (!one.runs() || !one.is_ready) return false;
  std::size_t missing = 0;
  for (std::size_t place = 0; place < machines.size(); ++place) {
    const auto* other = machines[place].running;
    const bool runs = other != nullptr && other->runs() && !is_isolated(place);
    if (runs && !net.passes(one.place, place)) return false;
    if (!runs || machines[place].is_blank || (other != &one && !one.wires->is_up_with(place))) ++missing;
  }
  return missing < 2;
}

void world::note_troubles() {
  for (const auto& [drive, one, is_blank] : machines) {
    if (drive->log->is_full || drive->sync_delay != 0ms || drive->sync_time_max > disk::sync_time_usual ||
        std::max(drive->log_stands_until, drive->store_stands_until) > time.now)
      unquiet_at = disks_troubled_at = time.now;
    if (one == nullptr || net.mishap_odds != 0 || !net.delays.empty() || one->actors_stand_until > time.now)
      unquiet_at = time.now;
    if (one == nullptr) continue;
    const bool is_troubled = !is_connected(*one);
    if (is_troubled) unquiet_at = one->troubled_at = time.now;
    bool is_alone = is_troubled && one->runs() && one->actors_stand_until <= time.now;
    for (std::size_t other = 0; is_alone && other < machines.size(); ++other)
      is_alone = other == one->place || machines[other].running == nullptr || !at(other).runs() ||
                 !net.passes(other, one->place);
    one->alone_since = is_alone ? std::optional{one->alone_since.value_or(time.now)} : std::nullopt;
  }
}

process* world::leader_of(group_id group) const {
  for (const auto& one : machines) {
    if (one.running != nullptr && one.running->has_lease(group)) return one.running;
  }
  return nullptr;
}

bool world::has_leaders() const {
  for (const auto& one : machines) {
    if (one.running == nullptr || !one.running->is_ready) continue;
    for (const auto& group : one.running->part->groups().figures()) {
      if (leader_of(group.id) == nullptr) return false;
    }
  }
  return true;
}

bool world::is_whole() const {
  const auto voters_min = std::min<std::size_t>(3, machines.size());
  const std::size_t replicas_min = machines.size() < 3 ? 1 : 3;  // replicas are added in pairs
  std::set<node_number> numbers;
  for (const auto& one : machines) {
    if (one.running == nullptr || !one.running->is_ready) return false;
    numbers.insert(one.running->node->context().number);
  }
  const auto serves = [&](const auto& one) { return one.votes && one.answers && numbers.contains(one.node); };
  for (const auto& one : machines) {
    const auto known = one.running->part->group().members();
    const auto voters = std::count_if(known->members.begin(), known->members.end(),
                                      [](const member& who) { return who.votes; });
    if (std::cmp_less(voters, voters_min)) return false;
    for (const auto& group : one.running->part->groups().figures()) {
      const auto* leader = leader_of(group.id);
      const auto& all = group.replicas;
      if (leader == nullptr || (leader == one.running &&
                                (all.size() < replicas_min || !std::all_of(all.begin(), all.end(), serves))))
        return false;
    }
  }
  return true;
}

}  // namespace posthorn::cluster::simulated
