// The turn of a run reaches its workers through this interface. durable/workers/node_side/served_run.cpp implements it.
//
// Threads   the handler's. Times are in milliseconds.
#pragma once

#include "durable/workflows/function_host.hpp"
#include "durable/workflows/run_code.hpp"

namespace posthorn::workflows {

class run_host {
public:
  static constexpr std::size_t value_size_max = std::size_t{16} << 20;

  virtual ~run_host() = default;

  [[nodiscard]] virtual function_host& functions() = 0;
  // A probe only replays.
  [[nodiscard]] virtual std::unique_ptr<run_code> make_code(bool is_probe) = 0;
  // Returns the time of this turn's events. It is the time that the worker was given for them.
  [[nodiscard]] virtual std::int64_t event_time() const = 0;
  // Returns true if earlier messages are parked until the code answers.
  [[nodiscard]] virtual bool is_behind() const = 0;
  // The run needs no answer from its code any more.
  virtual void leave_code() = 0;
};

}  // namespace posthorn::workflows
