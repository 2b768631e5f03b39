// Decides which durable actors are in memory (ADR 47). Actors report what they do, and the scheduler says which of them leave,
// and which sleepers wake.
//
// Each kind has a *window*: the number of its actors that may wait in memory for a worker or a thread. A sleeper wakes when a
// place in the window is free, which happens as fast as workers and threads start tasks. So the scheduler needs no figure of
// their credit.
//
// Invariants (the tests name them):
//   S1  An actor is evicted only while it rests, or while it waits and none of its tasks has started.
//   S2  Resting actors take at most an eighth of the budget while all actors together exceed it.
//   S3  No other kind, and no pinned actor, keeps a kind from waking an actor.
//   S4  Each sleeper that can run wakes in the end, whatever comes before it.
//
// Threads   a plain value. Times are in milliseconds, and sizes in bytes.
#pragma once

#include "durable/scheduler/sleeper_list.hpp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

// What an awake actor does. The first three have the values of their `wait_cause`.
enum class awake_state : std::uint8_t {
  called,
  begun,
  queued,
  starting,   // It has not had a thread yet.
  expecting,  // A message is on its way to it.
  busy,       // It runs turns, or waits for its journal.
  resting,    // It has no message that can run now.
  pinned,     // It would lose something by sleeping, such as a volatile timer, a stash or an open attempt.
  leaving,    // It was asked to sleep.
};
inline constexpr std::size_t activity_count = 9;

struct activity_report {
  awake_state is = awake_state::resting;
  std::uint64_t size = 0;
  actor_trouble trouble = actor_trouble::none;
};

// What could run the actors of a kind now.
struct kind_supply {
  bool has_workers = true;       // It is true for a kind that runs in the node.
  std::uint64_t generation = 0;  // see `task_router::generation`
};

struct kind_load {
  std::string kind, service;
  std::uint64_t awake = 0, pinned = 0, size = 0;
  std::uint64_t failing = 0, stopped = 0;  // These include the sleepers.
  sleeper_totals asleep;
  std::int64_t head_since = 0, stands_since = 0;  // of the sleepers
  std::int64_t reminder_since = 0;                // The first reminder that waits for a place was due then.
};

class actor_scheduler {
  struct kind_state;
  struct actor {
    kind_state* kind = nullptr;
    std::weak_ptr<void> owner;
    std::int64_t since = 0;  // its last report
    std::uint64_t size = 0;
    std::uint32_t started_tasks = 0;
    awake_state is = awake_state::starting;
    actor_trouble trouble = actor_trouble::none;
    bool is_admitted = false;  // It woke for a place in the window, and has not rested since.
    bool is_opening = false;   // It is admitted, and has not got to its messages yet.
    bool is_frozen = false;    // It is falling asleep, so none of its tasks may start.
  };

public:
  using handle = std::list<actor>::iterator;
  static constexpr std::int64_t never = INT64_MAX;
  // An actor takes about this much without its state and its messages. bench/backlog.py measures it.
  static constexpr std::uint64_t actor_size = 12 << 10U;
  // A task or a batch has a second copy of the state.
  [[nodiscard]] static constexpr std::uint64_t size_with_state(std::size_t state) noexcept {
    return actor_size + 2 * state;
  }
  static constexpr std::size_t window_max = 1024;
  // This many admitted actors of a kind may wait for their first thread. Other kinds wait behind them.
  static constexpr std::size_t opening_max = 128;
  // A sleeper that has found no place for this long wakes all the same, with an eighth of a window of others.
  static constexpr std::int64_t patience = 1000;

  actor_scheduler(std::uint64_t budget, spill_map& entries) : budget_{budget}, sleepers_{entries} {}

  // The kind has a new release, and its sleepers may wake. Its actors never sleep by time if `idle_after` is 0. The service
  // is empty unless workers run the kind.
  void set_kind(const std::string& kind, std::int64_t idle_after, std::string service);
  // Its sleepers stay asleep until the next `set_kind`.
  void pause_kind(std::string_view kind) { kind_named(kind).is_runnable = false; }
  void set_memory_low(bool is_low);

  // --- actors that are awake ---

  [[nodiscard]] handle add(std::string_view kind, std::weak_ptr<void> owner, std::uint64_t size,
                           bool is_admitted);
  // Returns true if the actor has to sleep now. It then calls `remove`, or reports `expecting` if it cannot.
  [[nodiscard]] bool report(handle which, const activity_report& news, std::int64_t now);
  // The actor wants to sleep by itself. Returns false if one of its tasks has started.
  [[nodiscard]] bool freeze(handle which);
  void evict_if_resting(handle which);
  // Returns false if the task must not start.
  [[nodiscard]] bool begin_task(handle which);
  void end_task(handle which);
  void remove(handle which);
  [[nodiscard]] std::uint64_t release_of(std::string_view kind) { return kind_named(kind).release; }
  [[nodiscard]] static std::uint64_t release_of(handle which) { return which->kind->release; }
  // Returns true if the actor should leave its new messages to the list, because too many others wait for a thread.
  [[nodiscard]] bool is_crowded(handle which) const;
  // Returns the owners of the actors that have to report, because they were asked to sleep.
  [[nodiscard]] std::vector<std::weak_ptr<void>> take_evicted() { return std::exchange(evicted_, {}); }

  // --- actors that sleep ---

  void put_sleeper(sleeper one, std::int64_t now);
  [[nodiscard]] sleeper_list& sleepers() noexcept { return sleepers_; }
  // Returns the sleepers of a kind that may wake now. They stay in the list. Each but the first needs
  // `has_memory`, since their sizes are known only when they wake.
  [[nodiscard]] std::vector<sleeper> choose_sleepers(std::string_view kind, kind_supply supply,
                                                     std::int64_t now);
  [[nodiscard]] bool has_memory(std::string_view kind) const;
  // Returns true if a due reminder or a sweep may wake an actor. After false, `next_due` includes the time to ask again.
  [[nodiscard]] bool admit(std::string_view kind, std::int64_t now);
  // The time at which the first reminder that `admit` has refused was due, for each kind that has one. It is for `loads`.
  using kind_times = std::map<std::string, std::int64_t, std::less<>>;
  void set_waiting_reminders(const kind_times& since) { waiting_reminders_ = since; }

  // --- time ---

  // Evicts the actors whose time is over. The caller then calls `choose_sleepers` for the returned kinds, which come with
  // their services.
  [[nodiscard]] std::vector<std::pair<std::string, std::string>> on_time(std::int64_t now);
  // Returns when `on_time` has to be called.
  [[nodiscard]] std::int64_t next_due() const noexcept { return due_; }

  // Returns true if some sleepers or reminders wait only for a place in their window.
  [[nodiscard]] bool is_draining() const;
  [[nodiscard]] std::vector<kind_load> loads() const;
  [[nodiscard]] std::uint64_t budget() const noexcept { return is_memory_low_ ? budget_ / 4 : budget_; }
  [[nodiscard]] std::uint64_t used() const noexcept;
  [[nodiscard]] std::uint64_t eviction_count() const noexcept { return eviction_count_; }

private:
  template <class Value>
  struct by_activity : std::array<Value, activity_count> {
    Value& operator[](awake_state is) noexcept { return this->at(static_cast<std::size_t>(is)); }
    const Value& operator[](awake_state is) const noexcept { return this->at(static_cast<std::size_t>(is)); }
  };
  struct kind_state {
    std::string name, service;
    std::int64_t idle_after = 0;
    std::uint64_t release = 0;
    bool is_runnable = false;
    kind_supply supply;
    by_activity<std::list<actor>> actors{};  // Each is in the order of `since`.
    by_activity<std::uint64_t> sizes{};
    std::size_t opening = 0;
    std::uint64_t admitted_count = 0, admitted_size = 0;  // of those that work
    std::uint64_t failing = 0, stopped = 0;
    // Sleepers or reminders wait for a place behind this state. It is `starting` if none do.
    awake_state wants_place = awake_state::starting;
    // Those of each cause have found no place since then, or 0. The last is for `admit`.
    std::array<std::int64_t, wait_cause_count + 1> refused_since{};
    std::size_t extra_admissions = 0;
    unsigned rotation = 0;

    [[nodiscard]] std::size_t waiting_count(awake_state last = awake_state::queued) const;
    [[nodiscard]] std::uint64_t waiting_size(awake_state last = awake_state::queued) const;
  };

  kind_state& kind_named(std::string_view name);
  void move(handle which, awake_state next, std::uint64_t size);
  void set_trouble(actor& of, actor_trouble next);
  void evict(handle which);
  bool evict_beyond_window(kind_state& of, awake_state is);
  void evict_for_budget();
  [[nodiscard]] std::uint64_t share() const noexcept;
  [[nodiscard]] std::size_t window() const noexcept;
  [[nodiscard]] bool has_memory(const kind_state& of) const;
  [[nodiscard]] std::size_t free_places(const kind_state& of, awake_state behind) const;
  [[nodiscard]] std::size_t extra_places(const kind_state& of, std::int64_t& refused_since, std::int64_t now);
  [[nodiscard]] bool can_run(const kind_state& of, const sleeper_facts& one, std::int64_t now);
  void expire(kind_state& of, awake_state is, std::int64_t now);
  void note_expiry(const kind_state& of, std::int64_t since);
  void note_places(const kind_state& of);
  void note_due(std::int64_t time) noexcept { due_ = std::min(due_, time); }

  const std::uint64_t budget_;
  sleeper_list sleepers_;
  std::map<std::string, kind_state, std::less<>> kinds_;
  by_activity<std::uint64_t> sizes_{};
  std::size_t waiting_kinds_ = 0;
  kind_times waiting_reminders_;
  std::vector<std::weak_ptr<void>> evicted_;
  std::uint64_t eviction_count_ = 0;
  std::int64_t due_ = never, now_ = 0;
  bool is_memory_low_ = false;
};

}  // namespace posthorn
