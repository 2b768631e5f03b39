// The rules of a supervisor and of its children, as a program gives them. They have the meaning that they have in
// Erlang/OTP's `supervisor`; docs/services/supervision.md explains them, and actors/supervisor_state.hpp
// follows them.
//
// Threads   everything here is a plain value.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace posthorn {

// Says which children start again with one that failed, as in Erlang/OTP.
enum class strategy : std::uint8_t {
  one_for_one,   // only the failed child starts again
  one_for_all,   // all others are stopped, and all start again
  rest_for_one,  // those that were started after the failed one are stopped, and start again with it
  dynamic,       // OTP's simple_one_for_one: children come at run time, and are forgotten when they end
};
// When a child that ended is started again, as in Erlang/OTP.
enum class restart_kind : std::uint8_t {
  permanent,  // always restarted
  transient,  // restarted unless it ended as `normal` or `shutdown`
  temporary,  // never restarted, not even with its siblings
};
// Whether a supervisor ends with its significant children: with any of them, or with the last.
enum class auto_shutdown : std::uint8_t { never, any_significant, all_significant };
// The answer to a failure.
enum class directive : std::uint8_t {
  restart,  // do what the restart kind says
  resume,   // nothing happened; of a child that has already ended it means restart: nothing is left to resume
  stop,     // the child stays `failed`, whatever its restart kind
  escalate,  // the supervisor itself fails
};
// How a child ended, or failed to.
enum class exit_kind : std::uint8_t {
  normal,  // its work is done. As an answer to start_child: OTP's `ignore`, there is nothing to run
  shutdown,
  error,
  exception,
  killed,
  start_failed,
  start_timeout,
  overrun,
};

// As they are written here: "one_for_one".
[[nodiscard]] std::string_view to_string(strategy) noexcept;
[[nodiscard]] std::string_view to_string(restart_kind) noexcept;   // the same
[[nodiscard]] std::string_view to_string(auto_shutdown) noexcept;  // the same
[[nodiscard]] std::string_view to_string(directive) noexcept;      // the same
[[nodiscard]] std::string_view to_string(exit_kind) noexcept;      // the same

// How and why a child, or the supervisor, ended.
struct failure {
  exit_kind kind = exit_kind::normal;  // how
  std::string reason;                  // why: a sentence, empty for `normal`

  // Everything but `normal` and `shutdown`.
  [[nodiscard]] bool abnormal() const noexcept {
    return kind != exit_kind::normal && kind != exit_kind::shutdown;
  }
  friend bool operator==(const failure&, const failure&) = default;
};

// How a child is stopped: killed at once, or asked and killed when `time` is over, or asked and waited for.
struct shutdown_rule {
  // At once; asked, and killed when the time is over; asked, and waited for without end.
  enum class how : std::uint8_t { brutal_kill, timeout, infinity };
  how way = how::timeout;                // which of them
  std::chrono::milliseconds time{5000};  // for `timeout` only

  // Killed at once.
  static constexpr shutdown_rule brutal_kill() { return {how::brutal_kill, {}}; }
  // Asked to end, and killed when it has not after so long.
  static constexpr shutdown_rule within(std::chrono::milliseconds t) { return {how::timeout, t}; }
  // Asked to end, and waited for.
  static constexpr shutdown_rule infinity() { return {how::infinity, {}}; }
  friend bool operator==(const shutdown_rule&, const shutdown_rule&) = default;
};

// More than `restarts` within `period` are too many. One exactly as old as the period still counts, as in OTP.
struct restart_intensity {
  std::uint32_t restarts = 1;              // how many are still allowed
  std::chrono::milliseconds period{5000};  // and within which time
  friend bool operator==(const restart_intensity&, const restart_intensity&) = default;
};

// How long a failed child waits: min(maximum, minimum * 2^n) * (1 + jitter * random), n its failures in a row.
struct backoff {
  std::chrono::milliseconds minimum{0};      // 0: it starts again at once
  std::chrono::milliseconds maximum{0};      // the longest wait, before the jitter
  double jitter = 0.2;                       // 0 to 1
  std::chrono::milliseconds reset_after{0};  // n is 0 again when it ran for so long; 0: as long as `maximum`
  friend bool operator==(const backoff&, const backoff&) = default;
};

// Decides about each failure, before the restart kind does. Copies share the function, and are equal.
class decider {
public:
  decider() = default;
  // None: every failure means `directive::restart`.
  decider(std::nullptr_t) {}
  // `decide` is called as `directive(const failure&)`, in the supervisor's actor.
  template <class F>
  requires(!std::is_same_v<std::remove_cvref_t<F>, decider> &&
           std::is_invocable_r_v<directive, const F&, const failure&>) decider(F decide)
      : decide_{std::make_shared<const std::function<directive(const failure&)>>(std::move(decide))} {}

  // Whether there is one.
  explicit operator bool() const noexcept { return decide_ != nullptr && *decide_ != nullptr; }
  // The answer to this failure; without a function, it is `restart`.
  [[nodiscard]] directive operator()(const failure& why) const {
    return *this ? (*decide_)(why) : directive::restart;
  }
  friend bool operator==(const decider&, const decider&) = default;

private:
  std::shared_ptr<const std::function<directive(const failure&)>> decide_;
};

// One child. Specs that differ in nothing but the name share their memory.
struct child_spec {
  std::string name;                                // one part of its path: not empty, without '/'
  restart_kind restart = restart_kind::permanent;  // when it is started again
  std::optional<shutdown_rule> shutdown{};         // none: 5 s for a worker, infinity for a supervisor
  bool is_supervisor = false;                      // one is waited for as long as it takes to stop
  bool significant = false;                        // see auto_shutdown
  std::chrono::milliseconds start_deadline{0};     // 0: none. A child that has not started by then is killed
  std::chrono::milliseconds handler_limit{0};  // 0: none. Not looked at here, only kept for the actor's shell
  backoff back_off{};                          // how long it waits before it starts again
  decider decide{};                            // asked first about each failure
  // The child may have a budget of its own, instead of the supervisor's. Beyond it, it is given up alone.
  std::optional<restart_intensity> budget{};
  friend bool operator==(const child_spec&, const child_spec&) = default;
};

// A supervisor: its rules and, from top to bottom in the order in which they start, its children.
struct supervisor_spec {
  strategy how = strategy::one_for_one;                // who starts again with a failed child
  restart_intensity intensity{};                       // more restarts than this, and it fails itself
  auto_shutdown shutdown_when = auto_shutdown::never;  // whether it ends with its significant children
  std::vector<child_spec> children{};                  // none for `dynamic`
  std::size_t children_max = 1'000'000;                // more are refused as `overloaded`
};

}  // namespace posthorn
