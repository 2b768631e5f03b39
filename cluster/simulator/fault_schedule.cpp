#include "cluster/simulator/fault_schedule.hpp"

namespace posthorn::cluster::simulated {

void fault_schedule::plan() {
  auto& time = all_.time;
  if (time.now < calm_until_) return;
  auto begin = time.now + time.chance.up_to(12);
  auto last_end = begin;
  for (auto left = 1 + time.chance.below(3); left != 0; --left) {
    // Short faults end during an election, and long ones after the node counts as down.
    const auto end = begin + 10ms + time.chance.up_to(time.chance.one_in(3) ? 7000 : 1500);
    actions_.emplace(begin, [this, end] { actions_.emplace(end, any_fault()); });
    last_end = std::max(last_end, end);
    begin += time.chance.up_to(1500);
  }
  calm_until_ = last_end + 500ms + time.chance.up_to(4000);
}

void fault_schedule::apply_due() {
  while (next_due() <= all_.time.now) actions_.extract(actions_.begin()).mapped()();
}

task fault_schedule::any_fault() {
  const auto place = all_.time.chance.below(all_.machines.size());
  const auto which = all_.time.chance.below(10);
  if (which < 3 && all_.machines.size() > 1) return partition(place);
  if (which < 7) return crash(place);
  return which < 9 ? pause(place) : slow_disk(place);
}

task fault_schedule::crash(std::size_t place) {
  const bool hits_all = all_.time.chance.one_in(10);
  const auto first = hits_all ? 0 : place, last = hits_all ? all_.machines.size() - 1 : place;
  for (auto each = first; each <= last; ++each) {
    if (all_.machines[each].running == nullptr) continue;
    ++report_.crashes;
    if (all_.time.chance.one_in(4)) all_.net.without_power.insert(each);
    all_.crash(each);
  }
  return [this, first, last] {
    for (auto each = first; each <= last; ++each) start_(each);
  };
}

task fault_schedule::partition(std::size_t place) {
  auto& chance = all_.time.chance;
  const auto count = all_.machines.size();
  const auto other = (place + 1 + chance.below(count - 1)) % count;
  ++report_.partitions;
  all_.net.cuts_refuse = chance.one_in(3);
  const auto shape = chance.below(4);
  if (shape < 2) all_.cut(place, other);
  if (shape == 1) all_.cut(other, place);
  if (shape >= 2) all_.isolate(place);
  return [this] { all_.heal(); };
}

task fault_schedule::pause(std::size_t place) {
  if (all_.machines[place].running != nullptr) ++report_.pauses;
  all_.freeze(place, true);
  return [this, place] { all_.freeze(place, false); };
}

task fault_schedule::slow_disk(std::size_t place) {
  ++report_.slow_disks;
  all_.time.say("== the disk of " + name_at(place) + " is slow");
  all_.machines[place].drive->sync_time_max = 10 + all_.time.chance.below(300);
  return [this, place] {
    all_.time.say("== the disk of " + name_at(place) + " is fast again");
    all_.machines[place].drive->sync_time_max = disk::sync_time_usual;
  };
}

}  // namespace posthorn::cluster::simulated
