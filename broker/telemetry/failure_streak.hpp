// Counts the consecutive failures of one of the node's own actors, and lists a problem when they stop the
// actor.
//
// Failures are consecutive unless the actor has worked for a second between them. A stopped actor stays
// alive, so that it can reject requests instead of leaving them unanswered. An operator's restart resumes it.
//
// Ownership   a part of the actor's logic.
// Threads     the actor's.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

namespace posthorn {

struct node_context;

// The reason of a `given_up` problem begins with this text if a failure_streak has listed it.
inline constexpr std::string_view stopped_after_failures = "it has stopped, because it keeps failing: ";

// The text of the exception that is being handled. Rethrows the exception by which a simulation ends its node.
[[nodiscard]] std::string cause_of_failure();

class failure_streak {
public:
  failure_streak();
  ~failure_streak();
  failure_streak(const failure_streak&) = delete;
  failure_streak& operator=(const failure_streak&) = delete;

  // Times are those of `node_context::now`.
  void on_failure(std::int64_t now) noexcept;
  void on_recovered(std::int64_t now) noexcept { works_since_ = now; }
  // Returns true if the request at which the actor failed may be retried. Otherwise the request is rejected,
  // since it may be the cause.
  [[nodiscard]] bool allows_retry() const noexcept { return count_ < retries_max + 1; }
  [[nodiscard]] bool is_too_long() const noexcept { return count_ >= count_max; }

  // Called in a catch block of an actor that has nothing to rebuild. It rethrows, so that the supervisor restarts the actor,
  // unless the failure is one too many: then it stops the actor and returns.
  void rethrow_or_stop(node_context& node, std::string path, const std::string& described);
  // Logs and lists that the actor at `path` has stopped. `described` names it for people.
  void stop(node_context& node, std::string path, const std::string& described, const std::string& cause);
  [[nodiscard]] bool is_stopped() const noexcept { return stop_ != nullptr; }
  // The text with which a stopped actor rejects requests.
  [[nodiscard]] const std::string& why_stopped() const noexcept;
  // Clears the stopped state and its problem, if any, and resets the count.
  void reset() noexcept;

private:
  struct listed_stop;
  static constexpr unsigned retries_max = 2, count_max = 10;
  static constexpr std::int64_t healthy_time = 1000;  // milliseconds
  static constexpr std::int64_t not_working = INT64_MAX;

  std::unique_ptr<listed_stop> stop_;
  std::int64_t works_since_ = not_working;
  unsigned count_ = 0;
};

}  // namespace posthorn
