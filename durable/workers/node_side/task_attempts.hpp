// Carries attempts to workers as `step` and `call` tasks, and reports how they end
// (docs/internals/worker-protocol.md).
//
// Threads   the actor's.
#pragma once

#include "durable/calls/open_call.hpp"
#include "durable/workers/node_side/task_channel.hpp"

#include <map>

namespace posthorn::workers {

class task_attempts final : public calls::carrier {
public:
  // The reason of a timeout calls the attempt `noun`.
  task_attempts(task_channel& channel, std::string_view noun) : channel_{channel}, noun_{noun} {}

  // The attempt's `id` becomes its grant. `spec` needs only the choice of a worker.
  void start(const std::shared_ptr<calls::attempt>& next, calls::attempt_terms terms, task_spec spec,
             item task);
  void ask_to_stop(const calls::attempt& which) override { channel_.router->abort(which.id); }
  void drop(const calls::attempt& which) override;

  // Returns null unless the grant is that of an attempt whose code may be running.
  [[nodiscard]] std::shared_ptr<calls::attempt> find(grant_id grant) const;
  // Takes any event but an item.
  void on_event(calls::attempt& which, const task_event& event);
  // Takes a `read` item that writes to outputs, and answers it later. Returns false for any other event.
  bool take_write(calls::attempt& which, const task_event& event);
  // `take_result` reads the result of an attempt that is done, and may throw `invalid_item`.
  void on_result(calls::attempt& which, const fields& result, const std::function<void()>& take_result);
  void on_end(calls::attempt& which, calls::attempt_end how,
              calls::attempt::code_state code = calls::attempt::code_state::ended);
  // Fails an attempt whose worker has sent an invalid item, and asks it to stop.
  void on_invalid(calls::attempt& which, const invalid_item& why);
  // Counts a step or a call that has crashed too many workers, and lists it as a problem of `actor`.
  void report_poison(std::string_view actor, std::string_view step);

  template <class Visit>
  void each(const Visit& visit) const {
    for (const auto& [grant, one] : open_) visit(*one.attempt);
  }

private:
  struct open_task {
    std::shared_ptr<calls::attempt> attempt;
    std::int64_t timeout = 0, heartbeat_timeout = 0;
  };

  task_channel& channel_;
  const std::string_view noun_;
  std::map<grant_id, open_task> open_;
};

}  // namespace posthorn::workers
