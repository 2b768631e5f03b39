// Carries the attempts of one queue of an activity to workers. durable/workers/node_side/ implements this.
//
// Ownership   the actor's handler owns it.
// Threads     the actor's.
#pragma once

#include "durable/activities/running_call.hpp"
#include "durable/calls/open_call.hpp"

namespace posthorn {

class remote_calls : public calls::carrier {
public:
  // The attempt starts only while the registry has this version of its kinds.
  virtual void start(const std::shared_ptr<running_call>& call, calls::attempt_terms terms,
                     std::uint64_t kinds_version) = 0;
  // Takes what workers have sent.
  virtual void poll() = 0;
  // Returns when `poll` has work, even if no worker sends anything, or INT64_MAX.
  [[nodiscard]] virtual std::int64_t next_due() const = 0;
  // Counts and lists a call that has crashed too many workers.
  virtual void report_poison(const running_call& call) = 0;
};

}  // namespace posthorn
