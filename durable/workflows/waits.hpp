// The things that a workflow's coroutines can wait for: a step, another coroutine, or a group of these.
//
// A wait starts when it is first awaited, and ends once, unless it is withdrawn and awaited again. It
// never calls its waiters or its parts directly: the
// execution does that from a queue, so the order is the same in every replay, and the stack stays flat.
//
// Ownership   a wait owns its parts, and knows its waiters weakly.
// Threads     the handler's.
#pragma once

#include "base/error_info.hpp"
#include "durable/workflows/local_function.hpp"
#include "durable/workflows/oversights.hpp"
#include "durable/workflows/step.hpp"

#include <algorithm>
#include <coroutine>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <vector>

namespace posthorn {

// Fails the run of a workflow, so that its compensations run. `workflow::fail` makes one.
class workflow_failure : public std::runtime_error, public carries_reason {
public:
  using std::runtime_error::runtime_error;

  // These two return the parts of `what()`.
  [[nodiscard]] std::string reason() const { return read_reason(what()).text; }
  [[nodiscard]] std::optional<error_info> info() const { return read_reason(what()).info; }
};

namespace workflows {

class execution;

// Keeps the memory of a result until the execution that runs on this thread ends. So no reader in the code can dangle.
void keep_for_run(std::shared_ptr<const void> memory);

// The place of a wait's end in the order of events (docs/internals/worker-protocol.md).
struct wait_end {
  std::int64_t time = 0;
  std::uint64_t order = 0;       // It counts the ends of an execution, from 1.
  std::uint32_t step_count = 0;  // the steps that had started
};

class wait : public std::enable_shared_from_this<wait> {
public:
  wait() = default;
  virtual ~wait() = default;
  wait(const wait&) = delete;
  wait& operator=(const wait&) = delete;

  [[nodiscard]] bool has_ended() const noexcept { return has_ended_; }
  [[nodiscard]] bool has_started() const noexcept { return has_started_; }
  // Throws what its coroutine threw, or std::logic_error if it has not ended.
  [[nodiscard]] const step_outcome& outcome() const;
  // Returns null unless it has a failure that the code has to read.
  [[nodiscard]] const std::shared_ptr<unread_failure>& failure() const noexcept { return failure_; }

protected:
  friend class execution;
  friend class group_wait;

  virtual void start(execution& run) = 0;
  virtual void on_part_ended(execution&) {}
  // It is no longer wanted, and ends right after this call.
  virtual void on_withdrawn(execution& run) = 0;
  // It was withdrawn after its start, and is awaited again. Returns true if it starts anew, or stops the run.
  virtual bool resume(execution& run) = 0;
  // Returns false if `resume` would stop the run.
  [[nodiscard]] virtual bool can_resume() const { return false; }
  // Returns true for a sleep, a signal or an update.
  [[nodiscard]] virtual bool is_resumable_step() const { return false; }
  // Returns true if the node may still deliver an event for it that is older than this end.
  [[nodiscard]] virtual bool may_count_before(const wait_end&) const { return false; }
  [[nodiscard]] virtual std::int64_t end_time(std::int64_t now) const { return now; }
  // The code awaits it, alone or in a group.
  virtual void mark_used() { is_used_ = true; }
  [[nodiscard]] bool has_failed() const noexcept;

  step_outcome outcome_;
  std::exception_ptr thrown_;
  std::shared_ptr<unread_failure> failure_;
  bool is_used_ = false, has_lost_race_ = false;
  mutable bool is_read_ = false;  // The code has got its outcome, or knows it from that of a group.

private:
  [[nodiscard]] bool has_waiter() const;

  std::vector<std::weak_ptr<wait>> waiters_;
  wait_end end_;
  unsigned depth_ = 0;
  bool is_awaited_ = false, has_started_ = false, has_ended_ = false, is_withdrawn_ = false;
};

class step_wait final : public wait {
public:
  explicit step_wait(step_spec what, source_line where = {}) : spec{std::move(what)}, line{where} {}
  ~step_wait() override;

  // Returns `spec`. It is an oversight to set an option of a step that is open.
  [[nodiscard]] step_spec& spec_for_option(const char* option);
  // A withdrawn step then gets a new deadline when it is awaited again.
  void set_limit(std::chrono::milliseconds time) {
    if (spec.is_detached) throw std::invalid_argument{"give a child its time before you detach it"};
    spec_for_option("within").limit = time;
    spec.until = 0;
    if (has_ended()) due_.reset();
  }

  // The step `on_failure` that is recorded right after this one.
  struct undo_step {
    step_spec spec;
    function_ptr function{};  // null for a message
  };

  step_spec spec;
  const source_line line;
  function_ptr function{};  // null unless it is a local step
  std::unique_ptr<undo_step> undo{};

private:
  friend class execution;
  friend class group_wait;

  bool resume(execution& run) override;
  void start(execution& run) override;
  void on_withdrawn(execution& run) override;
  [[nodiscard]] bool can_resume() const override { return is_resumable(spec.kind); }
  [[nodiscard]] bool is_resumable_step() const override { return can_resume(); }
  [[nodiscard]] bool may_count_before(const wait_end& other) const override;
  [[nodiscard]] std::int64_t end_time(std::int64_t now) const override {
    return std::min(now, due_.value_or(now));
  }
  void set_outcome(step_outcome how);

  std::uint32_t number_ = 0;         // 0 until it has started, and after its withdrawal
  std::optional<std::int64_t> due_;  // the deadline of a sleep, a signal or an update
  // The same by the time of its last start. The rules of 0.4 use it, because a node of 0.4 stores no `due`.
  std::int64_t due_by_start_ = 0;
  bool is_answered_ = false;  // only for an update
};

// Ends with the first of its parts, or with the last. `any` then withdraws the others.
class group_wait final : public wait {
public:
  enum class until : std::uint8_t { any, all, race };

  group_wait(until when, std::vector<std::shared_ptr<wait>> parts) : until_{when}, parts_{std::move(parts)} {}

  // Returns the index of the part that ended first. Throws what that part threw.
  [[nodiscard]] std::size_t first() const;

private:
  void start(execution& run) override;
  void on_part_ended(execution& run) override;
  void on_withdrawn(execution& run) override;
  bool resume(execution&) override { return true; }
  [[nodiscard]] bool can_resume() const override { return true; }
  void mark_used() override;
  void start_stand_in(execution& run, std::size_t ended);
  // Returns the part that decides an `any` or a `race`, if there is one.
  [[nodiscard]] std::optional<std::size_t> first_ended(const execution& run) const;
  void share_failures();
  // The code knows the outcome of the part from that of the group.
  static void mark_known(wait& part);

  const until until_;
  const std::vector<std::shared_ptr<wait>> parts_;
  std::size_t ended_count_ = 0;  // the parts before this index have ended
  std::optional<std::size_t> first_;
  // This sleep takes the place of a part that had ended before the group started.
  std::shared_ptr<step_wait> stand_in_;
  std::size_t stand_in_for_ = 0;
  std::uint64_t ends_before_stand_in_ = 0;
};

class flow_wait final : public wait {
public:
  explicit flow_wait(std::coroutine_handle<> frame, source_line line = {}) : frame_{frame}, line_{line} {}
  ~flow_wait() override;

  // The coroutine calls these four.
  void suspend_for(std::shared_ptr<wait> part, source_line line = {}) {
    awaited_ = std::move(part);
    awaited_at_ = line;
  }
  void set_outcome(step_outcome how) { outcome_ = std::move(how); }
  void set_plain_result(std::shared_ptr<void> result) { plain_result_ = std::move(result); }
  void set_thrown(std::exception_ptr thrown) { thrown_ = std::move(thrown); }

  // The result of a coroutine that returns no Cap'n Proto struct.
  [[nodiscard]] const std::shared_ptr<void>& plain_result() const noexcept { return plain_result_; }

private:
  void start(execution& run) override { on_part_ended(run); }
  void on_part_ended(execution& run) override;
  void on_withdrawn(execution& run) override;
  bool resume(execution& run) override;
  void watch_failure(execution& run);
  void check_after_continuation() const;

  const std::coroutine_handle<> frame_;
  const source_line line_;
  source_line awaited_at_;  // its last `co_await`
  std::shared_ptr<wait> awaited_;
  std::shared_ptr<void> plain_result_;
};

// Creates the coroutine that cleans up after a cancellation. It gets the reason.
using cleanup_code = std::function<std::shared_ptr<wait>(const std::string&)>;

// Runs clean-up code, the last part first. It goes on after a part that fails, and ends with the first failure.
class cleanup_wait final : public wait {
public:
  cleanup_wait(std::vector<std::shared_ptr<const cleanup_code>> parts, std::string reason)
      : parts_{std::move(parts)}, reason_{std::move(reason)} {}

private:
  void start(execution& run) override { on_part_ended(run); }
  void on_part_ended(execution& run) override;
  void on_withdrawn(execution&) override {}
  bool resume(execution&) override { return false; }
  void note_failure_of(const std::function<void()>& work);

  const std::vector<std::shared_ptr<const cleanup_code>> parts_;
  const std::string reason_;
  std::size_t left_ = parts_.size();
  std::shared_ptr<wait> current_;
};

}  // namespace workflows
}  // namespace posthorn
