// The attempts of one queue of an activity, if workers run its function. durable/workers/node_side/ implements this.
//
// Ownership   the actor's handler owns it.
// Threads     the actor's.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace posthorn {

struct running_call;

class remote_calls {
public:
  // A worker aborts its tasks when its connection has been silent for 10 s. A lost attempt counts as ended after
  // this many milliseconds.
  static constexpr std::int64_t lost_attempt_time = 20'000;

  remote_calls() = default;
  virtual ~remote_calls() = default;
  remote_calls(const remote_calls&) = delete;
  remote_calls& operator=(const remote_calls&) = delete;

  // The call later ends, or becomes `undecided` again if its attempt did not start or was lost. The attempt starts
  // only while the registry has this version of its kinds.
  virtual void start(running_call& call, std::uint64_t kinds_version) = 0;
  // Takes what workers have sent.
  virtual void poll() = 0;
  // Ends the call with a failure, and asks its worker to stop. Returns false if it had ended.
  virtual bool abandon(running_call& call) = 0;
  // Makes the call `undecided` again. Returns false if a worker has got its attempt.
  virtual bool withdraw(running_call& call) = 0;
  // Returns true if a worker may be inside an attempt of the call with this `name_of_call`.
  [[nodiscard]] virtual bool is_running(const std::string& call) const = 0;
  // Returns when `poll` has work, even if no worker sends anything.
  [[nodiscard]] virtual std::optional<std::int64_t> next_due() const = 0;
  [[nodiscard]] virtual bool at_rest() const = 0;
  // Ends all grants for good.
  virtual void close() = 0;
};

}  // namespace posthorn
