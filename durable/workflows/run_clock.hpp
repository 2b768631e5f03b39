// The clock by which a run orders its messages and deadlines. Changes of the date do not affect it, and all replicas of
// a run share it (docs/reference/clocks.md). Times are in milliseconds.
//
// Ownership   lives while the run handles one message.
// Threads     the handler's.
#pragma once

#include "durable/turns/turn.hpp"
#include "durable/workflows/step.hpp"

namespace posthorn::workflows {

class run_clock {
public:
  run_clock(const node_context& node, const journal& writes, const delivery& message, const occasion& when)
      : node_{node}, writes_{writes}, message_{message}, when_{when} {}
  explicit run_clock(const raw_turn& turn)
      : run_clock{turn.context().node, turn.context().writes, turn.context().message, turn.context().when} {}

  [[nodiscard]] std::int64_t now() const;
  [[nodiscard]] std::int64_t date() const;
  [[nodiscard]] std::int64_t date_of(std::int64_t time) const { return time - now() + date(); }
  [[nodiscard]] std::int64_t time_of(std::int64_t at) const { return at - date() + now(); }
  // Returns when the run's shard has stored the message, or 0 if version 0.4 has stored it.
  [[nodiscard]] std::int64_t arrival() const;
  // Returns INT64_MAX if the step has no deadline, or only its reminder can tell.
  [[nodiscard]] std::int64_t deadline_of(const step_spec& step) const;

private:
  [[nodiscard]] std::int64_t ahead() const;

  const node_context& node_;
  const journal& writes_;
  const delivery& message_;
  const occasion& when_;
};

}  // namespace posthorn::workflows
