// The children of one supervisor, in the order in which they start: what is known of each, and who is due next.
//
// Owns      the children. A position stays valid until its child is erased.
// Threads   none: it belongs to one supervisor_state.
// Costs     every call O(log n) or less. Children with equal rules share them.
#pragma once

#include "actors/supervisor_state.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

namespace posthorn {

// Why a child is being started decides what a start that fails means.
enum class start_reason : std::uint8_t { opening, added, asked, restart };
// Why a child is being stopped decides what it is when it is gone.
enum class stop_reason : std::uint8_t { with_others, terminated, start_deadline };

// A child has a history only after it has failed, so that one that never did takes less memory.
struct failure_history {
  failure last;
  std::chrono::steady_clock::time_point failed_at;
  // The restarts that the child's own budget still counts. They are few, and an empty deque would be large.
  std::vector<std::chrono::steady_clock::time_point> restarts;
  std::uint32_t in_a_row = 0;  // how often it has failed since it last ran for long enough
};

struct supervised_child {
  using time_point = std::chrono::steady_clock::time_point;
  static constexpr time_point never = time_point::max();

  std::string name;
  std::shared_ptr<const child_spec> rules;
  std::uint64_t order;                         // ascends along the list
  std::uint32_t slot = 0;                      // its own among its siblings
  time_point since{};                          // when it came into its state
  time_point due = never;                      // when on_time does something about it
  std::unique_ptr<failure_history> history{};  // null: it has never failed
  std::uint32_t restarts = 0;
  std::uint32_t attempts = 0;
  child_state state = child_state::waiting;
  start_reason start_for = start_reason::opening;
  stop_reason stop_for = stop_reason::with_others;
  bool has_started = false;
  bool killed = false;  // while stopping

  // Something runs, or may.
  [[nodiscard]] bool active() const {
    return state == child_state::starting || state == child_state::running || state == child_state::stopping;
  }
  // It runs, or will by itself.
  [[nodiscard]] bool live() const {
    return state != child_state::stopped && state != child_state::failed && state != child_state::asleep;
  }
  [[nodiscard]] shutdown_rule shutdown() const {
    if (rules->shutdown) return *rules->shutdown;
    return rules->is_supervisor ? shutdown_rule::infinity() : shutdown_rule{};
  }
  // The history, which begins when it is first asked for.
  failure_history& own_history() {
    if (!history) history = std::make_unique<failure_history>();
    return *history;
  }
};

class child_list {
public:
  using position = std::list<supervised_child>::iterator;
  using time_point = supervised_child::time_point;
  static constexpr time_point never = supervised_child::never;

  [[nodiscard]] position begin() noexcept { return children_.begin(); }
  [[nodiscard]] position end() noexcept { return children_.end(); }
  [[nodiscard]] std::size_t size() const noexcept { return children_.size(); }
  [[nodiscard]] std::optional<position> find(std::string_view name) const;

  // The new child is the last one. No other has its name.
  position insert(child_spec spec);
  void erase(position it);

  void set_state(supervised_child& c, child_state next, time_point now);
  // One more than the highest slot that is taken.
  [[nodiscard]] std::size_t slot_count() const noexcept { return slots_.size(); }
  // Null: the slot is free.
  [[nodiscard]] const supervised_child* on_slot(std::size_t slot) const { return slots_[slot]; }

  // `never`: nothing is to be done about the child.
  void set_due(position it, time_point when);
  // The child that is due first; nothing: none is ever due.
  [[nodiscard]] std::optional<position> first_due() const;

  [[nodiscard]] std::size_t active_count() const noexcept { return active_; }
  [[nodiscard]] std::size_t backing_off_count() const noexcept { return backing_off_; }
  // The significant children that run, or will by themselves.
  [[nodiscard]] std::size_t significant_count() const noexcept { return significant_; }

private:
  std::shared_ptr<const child_spec> shared(child_spec rules);
  void count(const supervised_child& c, bool in);
  void take_slot(supervised_child& c);
  void leave_slot(const supervised_child& c);

  std::list<supervised_child> children_;
  std::unordered_map<std::string_view, position> index_;  // the keys are the children's own names
  std::map<std::pair<time_point, std::uint64_t>, position> deadlines_;
  std::uint64_t last_order_ = 0;
  std::vector<supervised_child*> slots_;   // null: free. The last one is taken
  std::vector<std::uint32_t> free_slots_;  // all that are free, also behind the end of `slots_`
  std::vector<std::shared_ptr<const child_spec>> known_rules_;  // some recent ones, to be shared
  std::size_t oldest_rules_ = 0;
  std::size_t active_ = 0, backing_off_ = 0, significant_ = 0;
};

}  // namespace posthorn
