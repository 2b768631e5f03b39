// The things that a workflow's coroutines can wait for: a step, another coroutine, or a group of these.
//
// A wait starts when it is first awaited, and ends once, unless it is withdrawn and awaited again. It
// never calls its waiters or its parts directly: the
// execution does that from a queue, so the order is the same in every replay, and the stack stays flat.
//
// Ownership   a wait owns its parts, and knows its waiters weakly.
// Threads     the handler's.
#pragma once

#include "durable/workflows/step.hpp"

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
class workflow_failure : public std::runtime_error {
public:
  using std::runtime_error::runtime_error;
};

namespace workflows {

class execution;

class wait : public std::enable_shared_from_this<wait> {
public:
  wait() = default;
  virtual ~wait() = default;
  wait(const wait&) = delete;
  wait& operator=(const wait&) = delete;

  [[nodiscard]] bool has_ended() const noexcept { return has_ended_; }
  // Throws what its coroutine threw, or std::logic_error if it has not ended.
  [[nodiscard]] const step_outcome& outcome() const;

protected:
  friend class execution;

  virtual void start(execution& run) = 0;
  virtual void on_part_ended(execution&) {}
  // It is no longer wanted, and ends right after this call.
  virtual void on_withdrawn(execution& run) = 0;
  // It was withdrawn after its start, and is awaited again. Returns true if it starts anew, or stops the run.
  virtual bool resume(execution& run) = 0;

  step_outcome outcome_;
  std::exception_ptr thrown_;

private:
  std::vector<std::weak_ptr<wait>> waiters_;
  unsigned depth_ = 0;
  bool is_awaited_ = false, has_started_ = false, has_ended_ = false, is_withdrawn_ = false;
};

class step_wait final : public wait {
public:
  explicit step_wait(step_spec what) : spec{std::move(what)} {}

  // A withdrawn step then gets a new deadline when it is awaited again.
  void set_limit(std::chrono::milliseconds time) noexcept {
    spec.limit = time;
    spec.until = 0;
    if (has_ended()) due_at_.reset();
  }

  step_spec spec;

private:
  friend class execution;

  bool resume(execution& run) override;
  void start(execution& run) override;
  void on_withdrawn(execution& run) override;

  std::uint32_t number_ = 0;  // 0 until it has started
  std::optional<std::int64_t> due_at_;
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

  const until until_;
  const std::vector<std::shared_ptr<wait>> parts_;
  std::size_t ended_count_ = 0;  // the parts before this index have ended
  std::optional<std::size_t> first_;
};

class flow_wait final : public wait {
public:
  explicit flow_wait(std::coroutine_handle<> frame) : frame_{frame} {}
  ~flow_wait() override;

  // The coroutine calls these four.
  void suspend_for(std::shared_ptr<wait> part) { awaited_ = std::move(part); }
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

  const std::coroutine_handle<> frame_;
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
