#include "broker/node_context.hpp"

#include "actors/simulation.hpp"

#include <cstdlib>

namespace posthorn {

void node_context::at_fault_point(std::string_view point) {
  if (simulated != nullptr) return simulated->reached(point);
  if (point == faults.crash_at && times_reached.fetch_add(1) + 1 == faults.crash_on) std::_Exit(86);
}

}  // namespace posthorn
