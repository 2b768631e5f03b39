// The random faults of `test_cluster::storm`. They come in bursts of up to three, which may overlap; each ends
// after a few seconds, and a calm period follows the burst.
#pragma once

#include "cluster/simulator/raw_test_cluster.hpp"
#include "cluster/simulator/world.hpp"

namespace posthorn::cluster::simulated {

class fault_schedule {
public:
  // `start` starts the node at a place, unless it runs.
  fault_schedule(world& all, std::function<void(std::size_t)> start) : all_{all}, start_{std::move(start)} {}
  fault_schedule(const fault_schedule&) = delete;
  fault_schedule& operator=(const fault_schedule&) = delete;

  // Plans a burst if the calm period is over. Its first fault comes within milliseconds, and so hits the
  // messages that were just sent.
  void plan();
  [[nodiscard]] ms next_due() const { return actions_.empty() ? ms::max() : actions_.begin()->first; }
  // Begins and ends the faults that are due. Do not call it within a step of the world, because starting a
  // node runs the world.
  void apply_due();
  [[nodiscard]] const storm_report& report() const { return report_; }

private:
  // Each of these begins a fault, and returns the function that ends it.
  task any_fault();
  task crash(std::size_t place);
  task partition(std::size_t place);
  task pause(std::size_t place);
  task slow_disk(std::size_t place);

  world& all_;
  const std::function<void(std::size_t)> start_;
  std::multimap<ms, task> actions_;
  ms calm_until_{0};
  storm_report report_;
};

}  // namespace posthorn::cluster::simulated
