// The clock by which a run orders its messages and deadlines. Changes of the date do not affect it, and all replicas of
// a run share it (docs/reference/clocks.md). Times are in milliseconds.
//
// Ownership   lives as long as its turn.
// Threads     the handler's.
#pragma once

#include "durable/turns/turn.hpp"
#include "durable/workflows/step.hpp"

namespace posthorn::workflows {

class run_clock {
public:
  explicit run_clock(const raw_turn& turn) : turn_{turn} {}

  [[nodiscard]] std::int64_t now() const;
  [[nodiscard]] std::int64_t date_of(std::int64_t time) const { return time - now() + turn_.now(); }
  [[nodiscard]] std::int64_t time_of(std::int64_t date) const { return date - turn_.now() + now(); }
  // Returns when the run's shard has stored the turn's message, or 0 if version 0.4 has stored it.
  [[nodiscard]] std::int64_t arrival() const;
  // Returns INT64_MAX if the step has no deadline, or only its reminder can tell.
  [[nodiscard]] std::int64_t deadline_of(const step_spec& step) const;

private:
  [[nodiscard]] std::int64_t ahead() const;

  const raw_turn& turn_;
};

}  // namespace posthorn::workflows
