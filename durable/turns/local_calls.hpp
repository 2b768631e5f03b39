// The functions of one run, as its actor sees them. durable/workflows/function_host.hpp implements this.
//
// The message that asks for an attempt is parked while the attempt runs.
//
// Threads   the actor's.
#pragma once

#include "durable/turns/message_handler.hpp"

#include <memory>
#include <vector>

namespace posthorn::outputs {
struct due_part;
}

namespace posthorn {

class activity_threads;
struct queue_port;

class local_calls {
public:
  local_calls() = default;
  virtual ~local_calls() = default;
  local_calls(const local_calls&) = delete;
  local_calls& operator=(const local_calls&) = delete;

  // Takes the reports of the threads. Returns the parked messages that come again.
  [[nodiscard]] virtual std::vector<sequence_range> poll() = 0;
  // Adds what the attempts of a run's functions have written.
  virtual void collect_outputs(std::vector<outputs::due_part>& to) = 0;
  // Follows each message.
  virtual void on_taken(const message_handler::answer& how) = 0;
  // Gives up all attempts for good.
  virtual void close() = 0;
  // Returns true if the actor would lose something by sleeping.
  [[nodiscard]] virtual bool must_stay() const = 0;
  // Returns true if a message is parked until a thread has run its attempt.
  [[nodiscard]] virtual bool has_parked() const = 0;
};

// The handler of a run has this. The first turn that needs `calls` makes them.
struct local_call_slot {
  queue_port& port;
  std::shared_ptr<activity_threads> threads;  // null in a test node
  std::unique_ptr<local_calls> calls{};
};

}  // namespace posthorn
