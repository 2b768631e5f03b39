// Has a C++ worker migrate an actor's state, and apply the events after its snapshot. The node has no code for either.
//
// The outcome is `task_channel::loaded`. It becomes the actor's state only with a turn, so a release that has committed
// nothing can be rolled back.
//
// Threads   the actor's.
// Limits    each `load` task has one page of events.
#pragma once

#include "durable/workers/node_side/task_channel.hpp"
#include "persist/tables/actor_records.hpp"

namespace posthorn::workers {

// A worker may end a task without a result, as when it drains. This many such tasks in a row are a failure.
inline constexpr unsigned empty_tasks_max = 10;

class state_loader {
public:
  explicit state_loader(task_channel& channel) : channel_{channel} {}

  // The actor's state lacks the stored events up to this one. 0 means that it lacks none.
  void expect_events(std::uint64_t last);
  [[nodiscard]] bool lacks_events() const noexcept { return last_event_ != 0; }
  // Drops what was loaded, and any failure.
  void reset();
  // A worker cannot use the state as it is.
  void on_miss();

  // Returns true if tasks can start. Otherwise it starts loading, unless that has failed.
  [[nodiscard]] bool prepare();
  // Returns false if the event is about another task.
  bool on_event(task_event& event);
  [[nodiscard]] const std::string& failure() const noexcept { return failure_; }
  // Returns true if no worker has answered within the kind's timeout.
  [[nodiscard]] bool is_slow() const noexcept { return is_slow_; }
  // Returns true while it counts the tasks that have not succeeded.
  [[nodiscard]] bool is_retrying() const noexcept { return failure_.empty() && losses_ + empty_tasks_ != 0; }
  // Lists the failure as a problem, if there is one.
  void report_failure();

private:
  void start_task();
  [[nodiscard]] result<void> add_events(item& task);
  void take_result(const fields& given);
  void fail(std::string why);

  task_channel& channel_;
  std::unique_ptr<actor_state> loaded_;  // after the last page
  std::uint64_t last_event_ = 0, page_end_ = 0;
  std::uint64_t generation_ = 0;  // of the workers, when the task started
  grant_id grant_ = 0;            // of the task; after a failure, of the watch for other workers
  std::string failure_;
  unsigned losses_ = 0, empty_tasks_ = 0;
  bool is_needed_ = false, is_slow_ = false, is_reported_ = false;
};

}  // namespace posthorn::workers
