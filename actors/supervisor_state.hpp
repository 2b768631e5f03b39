// Decides when the children of a supervisor start, stop and start again. This is Erlang/OTP's `supervisor` as a value.
//
// Events go in, with the time; effects come out, which the supervisor's actor carries out in order. The same spec,
// seed and events give the same effects. A child is known here by its name alone.
//
// A child's states (in a group, which is all or the rest of the children of one_for_all or rest_for_one, a child
// that is to start again is `waiting` for its turn):
//
//   waiting --start_child--> starting --started--> running --ended--> backing_off --on_time--> starting
//      running, starting --stop_child, kill_child--> stopping --ended--> waiting, stopped, or forgotten
//      running --ended--> stopped (it was its own wish), failed (it is not tried again), or forgotten
//   asleep --wake_child--> starting   (a dynamic supervisor's child that nobody needs yet)
//
// Where OTP waits inside one call, here other events arrive in between. What differs from OTP for that reason:
//   1. While a group starts or stops, add_child, terminate_child and restart_child are refused as `overloaded`:
//      OTP would have left them in its mailbox. Ask again after the next event.
//   2. A child that fails while its group starts makes the group start again at once; OTP starts the rest first.
//   3. During a back-off the failed child's group stands still, already stopped.
//
// Owns      names, rules, and the history of restarts; a child at rest takes less than 200 bytes and its name.
// Threads   none: it belongs to one actor. Copying is not possible, moving is.
// Costs     every event O(log n) for one_for_one and dynamic; a group's restart is linear in the group.
// Errors    what an operator may do wrong is a `result`; an event about an unknown child is late, and ignored.
#pragma once

#include "actors/supervisor_rules.hpp"
#include "base/result.hpp"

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
#include <variant>
#include <vector>

namespace posthorn {

// Where a child stands: see the picture at the top.
enum class child_state : std::uint8_t {
  waiting,   // will start when its turn comes
  starting,  // start_child is not answered yet
  running,
  backing_off,  // failed, starts again when its delay is over
  stopping,     // was asked to end, or killed, and is not gone yet
  stopped,      // ended by its own or an operator's wish: restart_child starts it
  failed,       // ended by a failure after which it is not restarted: restart_child starts it
  asleep,       // there is nothing for it to do yet, and nothing of it runs: wake_child starts it
};
// As it is written here: "backing_off".
[[nodiscard]] std::string_view to_string(child_state) noexcept;

// The actions that a supervisor has to carry out, in order, and the events that it has to tell.
struct supervisor_effects {
  // Answered by started() or start_failed(). There is at most one unanswered for a child.
  struct start_child {
    std::string name;
    std::uint32_t attempt;  // 1 for its first start, then one more for each
    friend bool operator==(const start_child&, const start_child&) = default;
  };
  // Ask it to end; answered by ended(), or by start_failed() when it was still starting. Comes a second time when
  // a child has started although it was to be stopped.
  struct stop_child {
    std::string name;
    friend bool operator==(const stop_child&, const stop_child&) = default;
  };
  // End it now; answered as stop_child is.
  struct kill_child {
    std::string name;
    friend bool operator==(const kill_child&, const kill_child&) = default;
  };
  // The events of a child, or of its supervisor.
  enum class event_kind : std::uint8_t {
    started,  // for the first time, or by restart_child
    failed,   // ended, and the restart rules look at it
    restarted,
    escalated,  // the supervisor fails because of it
    stopped,    // ended, and nothing else follows from it
    start_failed,
    gave_up,  // its own budget is spent, it stays `failed`
    overran,  // a handler ran longer than its limit; it goes on
  };
  // To be published, kept and counted.
  struct event {
    event_kind kind;
    std::string name;
    failure why;  // of started and restarted: empty
    std::uint32_t restarts;
    friend bool operator==(const event&, const event&) = default;
  };
  // The supervisor ends with this. Always the last effect of all.
  struct finished {
    failure why;
    friend bool operator==(const finished&, const finished&) = default;
  };
  // Any of these.
  using effect = std::variant<start_child, stop_child, kill_child, event, finished>;

  std::vector<effect> list;  // in the order in which they are to be carried out
};
// As it is written here: "gave_up".
[[nodiscard]] std::string_view to_string(supervisor_effects::event_kind) noexcept;

// A child as it stands now.
struct child_status {
  std::string_view name;  // valid until the next call that is not const, as is all that is pointed at
  child_state state;
  std::uint32_t restarts;       // how often it has started again after a failure, its own or a sibling's
  const failure* last_failure;  // null: it never failed
  std::chrono::steady_clock::time_point failed_at;  // of last_failure
  std::chrono::steady_clock::time_point since;      // when it came into this state
  const child_spec* rules;                          // with an empty name
  std::uint32_t slot = 0;                           // its number among its siblings: see slot_count
  std::optional<std::chrono::steady_clock::time_point> next_try{};  // while it backs off
};

class supervisor_state {
public:
  using time_point = std::chrono::steady_clock::time_point;

  // Refuses what OTP refuses and what cannot be meant, with a text that says what to do. `seed` decides the jitter
  // of all delays: give each supervisor its own.
  [[nodiscard]] static result<supervisor_state> make(supervisor_spec spec, std::uint64_t seed);

  supervisor_state(supervisor_state&&) noexcept;
  supervisor_state& operator=(supervisor_state&&) noexcept;
  ~supervisor_state();

  // Events. Each appends its effects to `fx`. Time never goes backwards.

  // Starts the children from top to bottom, each after the one before has started. When one fails to start, those
  // that run are stopped in reverse order, and the supervisor finishes as start_failed.
  void start(time_point now, supervisor_effects& fx);
  void started(std::string_view name, time_point now, supervisor_effects& fx);
  // `why.kind` normal means `ignore`: the child has nothing to run, and that is no failure.
  void start_failed(std::string_view name, failure why, time_point now, supervisor_effects& fx);
  // A child is gone, its last message has been seen.
  void ended(std::string_view name, failure why, time_point now, supervisor_effects& fx);
  // Its failures so far do not count for its budget any more.
  void forgive(std::string_view name);
  // `with`: the type of the message that it handles; may be empty.
  void overran(std::string_view name, std::chrono::milliseconds took, time_point now, supervisor_effects& fx,
               std::string_view with = {});
  // By the parent or an operator: stops the children in reverse order of their start, each with its own shutdown
  // rule (dynamic: all at once), then finishes as shutdown. More calls change nothing.
  void shut_down(time_point now, supervisor_effects& fx);
  void on_time(time_point now, supervisor_effects& fx);
  // When on_time is next needed; none: not before another event.
  [[nodiscard]] std::optional<time_point> wake_at() const;

  // Orders. `refused` says why never; `overloaded` means ask again after the next event, or when children are gone.

  // OTP's start_child. A start that fails forgets the child, and is not tried again.
  result<void> add_child(child_spec spec, time_point now, supervisor_effects& fx);
  // The same for one that runs already.
  result<void> adopt_child(child_spec spec, time_point now, supervisor_effects& fx);
  // The same for one that need not run before wake_child. Of a dynamic supervisor only.
  result<void> add_sleeping_child(child_spec spec, time_point now, supervisor_effects& fx);
  // Starts a child that is asleep, as add_child does; late for any other, and ignored.
  void wake_child(std::string_view name, time_point now, supervisor_effects& fx);
  // The child is stopped and stays so, or is forgotten when it is temporary or dynamic. Never an auto-shutdown.
  result<void> terminate_child(std::string_view name, time_point now, supervisor_effects& fx);
  // Starts a child that is `stopped` or `failed`, with a clean history. A start that fails is not tried again.
  result<void> restart_child(std::string_view name, time_point now, supervisor_effects& fx);
  // Forgets a child that is `stopped` or `failed`.
  result<void> delete_child(std::string_view name);

  // Questions.

  [[nodiscard]] strategy how() const noexcept;
  [[nodiscard]] std::size_t children_count() const noexcept;
  // Starting, running or stopping.
  [[nodiscard]] std::size_t active_count() const noexcept;
  // No group of children starts or stops just now.
  [[nodiscard]] bool is_steady() const noexcept;
  // It stops everything, and will finish.
  [[nodiscard]] bool is_ending() const noexcept;
  [[nodiscard]] bool is_finished() const noexcept;
  [[nodiscard]] std::optional<child_status> find_child(std::string_view name) const;
  // In the order in which they start.
  void for_each_child(const std::function<void(const child_status&)>& visit) const;
  // Each child has a slot of its own, a number from 0 on, for as long as it is known; then another child gets it. This is one more
  // than the highest.
  [[nodiscard]] std::size_t slot_count() const noexcept;
  // The children on `count` slots from `first` on, in the order of their slots.
  void for_each_slot(std::size_t first, std::size_t count,
                     const std::function<void(const child_status&)>& visit) const;
  // The restarts that the intensity still allows. With none left, the next failure ends the supervisor.
  [[nodiscard]] std::uint32_t restarts_left(time_point now) const;
  // The same for a child, out of its own budget if it has one.
  [[nodiscard]] std::uint32_t restarts_left(std::string_view name, time_point now) const;

private:
  class core;
  explicit supervisor_state(std::unique_ptr<core> c) noexcept;
  std::unique_ptr<core> core_;
};

}  // namespace posthorn
