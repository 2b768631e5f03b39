#include "tests/simulator/trial.hpp"

namespace posthorn::cluster::simulated {

namespace {

group_id any_group(trial& run) {
  for (const auto& one : run.all.machines) {
    const auto known =
        one.running != nullptr ? one.running->part->groups().figures() : std::vector<group_figures>{};
    if (!known.empty()) return known[run.all.time.chance.below(known.size())].id;
  }
  return {};
}

void measure_a_pause(trial& run) {
  auto& all = run.all;
  const auto place = all.time.chance.below(all.machines.size());
  const auto fault = all.time.chance.below(6);
  const auto bound = fault < 2 ? 50ms : fault < 4 ? 300ms : 2000ms;
  run.book.pause_max = bound;
  run.rush();
  if (fault < 2) {
    run.hand_over(any_group(run), std::nullopt);
  } else if (fault < 4) {
    all.crash(place);
  } else if (fault == 4) {
    all.freeze(place, true);
  } else {
    all.isolate(place);
  }
  run.rush();
  all.run_for(bound + 60ms);
  run.book.pause_max.reset();
}

void harm_network(world& all, std::size_t place) {
  auto& chance = all.time.chance;
  const auto count = all.machines.size();
  const auto other = (place + 1 + chance.below(count - 1)) % count;
  ++all.time.totals["faults of the network"];
  all.net.cuts_refuse = chance.one_in(3);
  switch (chance.below(8)) {
    case 0: return all.cut(place, other);
    case 1: all.cut(place, other); return all.cut(other, place);
    case 2: all.isolate(place); return all.isolate(other);
    case 3:
      all.time.say("== packets are lost");
      all.net.mishap_odds = 20 + chance.below(200);
      return;
    case 4:
      if (all.machines[place].running == nullptr || all.machines[other].running == nullptr ||
          !all.at(place).runs())
        return;
      all.at(place).troubled_at = all.at(other).troubled_at = all.unquiet_at = all.time.now;
      all.at(place).wires->end_session(other);
      return all.net.review_soon();
    default: return all.isolate(place);
  }
}

void harm_disk(world& all, std::size_t place) {
  auto& chance = all.time.chance;
  auto& drive = *all.machines[place].drive;
  const auto until = all.time.now + chance.up_to(2500);
  const auto say = [&](const std::string& what) {
    all.time.say("== the disk of " + name_at(place) + " " + what);
  };
  ++all.time.totals["faults of disks"];
  switch (chance.below(4)) {
    case 0: drive.sync_time_max = 10 + chance.below(200); return say("is slow");
    case 1:
      drive.log_stands_until = until;
      return say("writes no log until " + std::to_string(until.count()));
    case 2:
      drive.store_stands_until = until;
      return say("writes no store until " + std::to_string(until.count()));
    default: drive.log->is_full = true; return say("is full");
  }
}

}  // namespace

void harm(trial& run, bool may_wipe) {
  auto& all = run.all;
  auto& chance = all.time.chance;
  const auto place = chance.below(all.machines.size());
  const auto what = chance.below(20);
  if (what < 5) return harm_network(all, place);
  if (what < 8) return harm_disk(all, place);
  if (what < 10) return run.hand_over(any_group(run), std::nullopt);
  if (what < 12) return all.freeze(place, true);
  if (what == 12 && all.machines[place].running != nullptr) {
    const auto until = all.at(place).actors_stand_until = all.time.now + chance.up_to(600);
    return all.time.say("== the actors of " + name_at(place) + " stand until " +
                        std::to_string(until.count()));
  }
  if (what == 13 && chance.one_in(2)) {
    for (std::size_t each = 0; each < all.machines.size(); ++each) all.crash(each);
    return all.start_all();
  }
  if ((what == 14 || what == 17) && may_wipe && !std::exchange(run.book.is_plain_wiped, true))
    all.wipe(place);
  if (auto* node = all.machines[place].running; what == 16 && node != nullptr) {
    all.time.say("== " + name_at(place) + " retires");
    node->wires->post([node] { node->part->groups().retire([] {}); });
    run.rush();
  }
  if (what == 15) all.net.without_power.insert(place);
  all.crash(place);
  if (chance.one_in(3)) all.start(place);
}

void storm(trial& run) {
  auto& all = run.all;
  auto& chance = all.time.chance;
  if (chance.one_in(2)) all.limits.trailing_size_max = chance.below(8000);
  if (chance.one_in(3)) all.limits.entry_size_max = 1024;
  if (chance.one_in(3)) all.limits.in_flight_size_max = 64 * 1024;
  if (chance.one_in(3)) all.net.window_size = 16 * 1024;
  if (chance.one_in(3)) all.memory_max = 4096;
  if (chance.one_in(2)) all.down_after = 2s;
  if (chance.one_in(2)) all.store_limits.slice_size = 1 + chance.below(2000);
  if (chance.one_in(3)) all.store_limits.waiting_max = 16 * 1024;
  if (chance.one_in(2)) all.store_limits.delay = 50ms + chance.up_to(300);
  if (chance.one_in(8)) all.groups_per_node = 2;
  run.begin();
  for (std::size_t place = 0; place < all.machines.size(); ++place) {
    for (std::size_t index = 0; index < target_names.size(); ++index) {
      const auto which = static_cast<target>(index);
      if (which == target::stream || which == target::single || chance.one_in(2))
        run.client(place).consume_from(which);
    }
  }
  run.is_under_load = true;
  run.rush();
  all.run_for(100ms + chance.up_to(300));
  measure_a_pause(run);
  // A queue that is just getting its replicas does not survive the loss of its first disk.
  const bool adopts = chance.one_in(3);
  for (auto left = 3 + chance.below(5); left != 0; --left) {
    if (!chance.one_in(3)) {
      all.mend();
      all.run_for(chance.up_to(1000));
    }
    run.rush();
    if (const auto* node = all.machines[0].running; adopts && node != nullptr && chance.one_in(2)) {
      all.time.say("== a policy asks for replicas of plain");
      node->node->administrate(mirroring(target::plain));
      run.rush();
    }
    harm(run, !adopts);
    run.rush();
    all.run_for(chance.up_to(chance.one_in(3) ? 3000 : 300));
  }
  run.finish();
}

}  // namespace posthorn::cluster::simulated
