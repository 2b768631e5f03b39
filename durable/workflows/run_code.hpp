// The code of one run, as its turns see it. `execution` runs coroutines in this process, and durable/workers/node_side/ asks a worker.
// Outcomes go in, and new history entries come out.
//
// Threads   the handler's.
// Errors    `run_stopped`, after which only the new entries are of use.
#pragma once

#include "durable/workflows/attributes.hpp"
#include "durable/workflows/step.hpp"

#include <functional>
#include <optional>
#include <set>

namespace posthorn::workflows {

class run_code {
public:
  run_code() = default;
  virtual ~run_code() = default;
  run_code(const run_code&) = delete;
  run_code& operator=(const run_code&) = delete;

  // These two return false, and make the turn wait, if a worker has to answer first.
  // `now` is the time of the steps that the code starts after the history.
  [[nodiscard]] virtual bool try_replay(std::vector<history_entry> history, std::int64_t now) = 0;
  // Ends an open step with this entry, and runs the code until it waits again.
  [[nodiscard]] virtual bool try_deliver(history_entry end) = 0;
  // Returns null if the step is not open.
  [[nodiscard]] virtual step_spec* find_open(std::uint32_t step) = 0;
  // Visits the open steps in the order of their numbers.
  virtual void each_open(const std::function<void(std::uint32_t step, const step_spec&)>& visit) const = 0;
  [[nodiscard]] virtual std::size_t open_count() const noexcept = 0;
  [[nodiscard]] virtual std::vector<history_entry> take_new_entries() = 0;
  [[nodiscard]] virtual value_ptr take_progress() = 0;
  [[nodiscard]] virtual attribute_changes take_attributes() = 0;
  // Returns how the code has ended, if it has.
  [[nodiscard]] virtual std::optional<step_outcome> ending() = 0;
  [[nodiscard]] virtual bool has_ended() const noexcept = 0;
  [[nodiscard]] virtual bool has_stopped() const noexcept = 0;
  // After a replay that has stopped: the number of entries that the code has matched.
  [[nodiscard]] virtual std::size_t matched_count() const noexcept = 0;
  // The input with which the run continues as new, or null.
  [[nodiscard]] virtual const value_ptr& continuation() const noexcept = 0;
  // Returns the steps that have taken a signal which the code has not read. A continuation keeps those signals.
  [[nodiscard]] virtual std::set<std::uint32_t> unread_signals() const = 0;
  // Throws `run_stopped`.
  virtual void stop(const std::string& why) = 0;

  // If the turn has to wait, the code returns to its last checkpoint, because the turn runs again.
  virtual void set_checkpoint() {}
  virtual void restore_checkpoint() {}
};

using code_maker = std::function<std::unique_ptr<run_code>()>;

}  // namespace posthorn::workflows
