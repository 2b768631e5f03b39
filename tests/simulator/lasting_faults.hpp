// Faults that last, within the limits under which docs/operating/cluster.md promises progress. The seed
// chooses them.
#pragma once

#include "cluster/simulator/world.hpp"

namespace posthorn::cluster::simulated {

class lasting_faults {
public:
  explicit lasting_faults(world& all) : all_{all}, chance_{all.time.chance} {}
  ~lasting_faults() { *lasts_ = false; }
  lasting_faults(const lasting_faults&) = delete;
  lasting_faults& operator=(const lasting_faults&) = delete;

  // Slows down links and disks, sets a clock wrong, and a little later harms one node or link.
  void begin() {
    if (!chance_.one_in(4)) delay_links(chance_.one_in(2) ? 250ms : 40ms + chance_.up_to(210));
    if (chance_.one_in(2)) slow_disks(chance_.one_in(3) ? 2000ms : chance_.up_to(1200));
    if (chance_.one_in(3)) set_clock_wrong(any_place());
    all_.run_for(chance_.up_to(4000));
    harm(any_place());
  }
  void delay_links(ms one_way) {
    const bool are_equal = chance_.one_in(2);
    for (std::size_t one = 0; one < all_.machines.size(); ++one) {
      for (std::size_t other = 0; other < one; ++other) {
        const auto delay = all_.net.delays[{other, one}] = are_equal || !chance_.one_in(3) ? one_way : 0ms;
        say(one, "is " + std::to_string(delay.count()) + " ms from " + name_at(other));
      }
    }
    round_ += 2 * one_way;
  }
  void end() {
    *lasts_ = false;
    all_.mend();
    keep_leases(all_);
  }

  // The promise holds for the clients of these nodes.
  [[nodiscard]] std::vector<std::size_t> healthy_places() const {
    std::vector<std::size_t> out;
    for (std::size_t place = 0; place < all_.machines.size(); ++place) {
      if (place != victim_) out.push_back(place);
    }
    return out;
  }
  // Returns the time for a failover and for work that needs this many commits.
  [[nodiscard]] ms time_for(int commit_count) const { return 15s + (10 + 2 * commit_count) * round_; }

private:
  // The final checks look for a moment in which all groups have leases, and quiet nodes may have none.
  static void keep_leases(world& all) {
    for (const auto& one : all.machines) {
      if (one.running != nullptr && one.running->is_ready) one.running->part->groups().keep_leases();
    }
    all.after(1s, [&all] { keep_leases(all); });
  }
  std::size_t any_place() { return chance_.below(all_.machines.size()); }
  void say(std::size_t place, const std::string& what) const {
    all_.time.say("== " + name_at(place) + " " + what);
  }
  void after(ms delay, const task& work) {
    all_.after(delay, [lasts = lasts_, work] {
      if (*lasts) work();
    });
  }
  void repeat(ms interval, const task& work) {
    work();
    after(interval, [this, interval, work] { repeat(interval, work); });
  }

  void slow_disks(ms sync) {
    const bool hits_all = chance_.one_in(2);
    for (std::size_t place = 0; place < all_.machines.size(); ++place) {
      if (!hits_all && chance_.one_in(2)) continue;
      auto& drive = *all_.machines[place].drive;
      say(place, "syncs in " + std::to_string(sync.count()) + " ms");
      drive.sync_delay = sync;
      repeat(sync + 5ms, [this, &drive, sync] {
        drive.store_stands_until = std::max(drive.store_stands_until, all_.time.now + sync);
      });
    }
    round_ += 2 * sync;  // A write may wait for the one before it.
  }

  void set_clock_wrong(std::size_t place) {
    say(place, "has a wrong clock");
    all_.at(place).set_wall_clock(chance_.one_in(2) ? 24h : -24h);
  }

  void harm(std::size_t place) {
    const auto what = chance_.below(10);
    if (what == 0) return;
    if (what < 3) return cut_link(place, what == 1);
    victim_ = place;
    auto& drive = *all_.machines[place].drive;
    if (what == 3) return all_.crash(place);
    if (what == 4) return starve(place);
    if (what < 7) {
      say(place, what == 5 ? "has a hanging log" : "has a hanging store");
      (what == 5 ? drive.log_stands_until : drive.store_stands_until) = 24h;
      return;
    }
    for (const auto other : healthy_places()) {
      if (what != 7) all_.cut(place, other);
      if (what != 8) all_.cut(other, place);
    }
  }

  void starve(std::size_t place) {
    const auto pause = 100ms + chance_.up_to(1400);
    repeat(pause + 20ms + chance_.up_to(100), [this, place, pause] {
      all_.freeze(place, true);
      after(pause, [this, place] { all_.freeze(place, false); });
    });
  }

  // Simulated links have no connections. So this models what a tunnel does: after a while, which the session may
  // not survive, the frames take the way through a third node.
  void cut_link(std::size_t from, bool is_one_way) {
    const auto to = (from + 1) % all_.machines.size(), relay = (from + 2) % all_.machines.size();
    const auto delay = all_.net.delay_between(from, relay) + all_.net.delay_between(relay, to);
    all_.cut(from, to);
    if (!is_one_way) all_.cut(to, from);
    round_ += delay;
    after(1500ms + chance_.up_to(4500), [this, from, to, delay] {
      all_.net.delays[std::minmax(from, to)] = delay;
      all_.heal();
    });
  }

  world& all_;
  dice& chance_;
  std::optional<std::size_t> victim_;
  ms round_{50};
  const std::shared_ptr<bool> lasts_ = std::make_shared<bool>(true);
};

}  // namespace posthorn::cluster::simulated
