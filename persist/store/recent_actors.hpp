// The net effect of the turns that are in a log but not yet in the tables. That is the store's log (store_log.cpp), or
// those of its Raft groups (replica_writer.hpp).
//
// A record of the tables is *hidden* if a logged turn has replaced or erased it. A reader drops the hidden
// records and adds those that are listed here (store_actors.cpp). Each list has the order of its table.
//
// Ownership   it is replaced when the tables get its turns. A reader may keep it beyond that.
// Threads     any, under the mutex of its owner.
#pragma once

#include "base/string_map.hpp"
#include "persist/tables/actor_tables.hpp"

#include <atomic>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <unordered_map>
#include <vector>

namespace posthorn {

// The erasures apply to the tables only, so they come before the other changes.
struct recent_actor {
  std::string_view path;
  mailbox_id mailbox{};  // It is 0 if no turn has named it.
  sequence used{};
  std::optional<actor_state> state;
  std::map<std::string, std::optional<timer_record>, std::less<>> timers;  // A cancelled one is nullopt.
  std::map<std::string, std::vector<std::byte>, std::less<>> entries;
  std::map<std::uint64_t, std::vector<std::byte>> events;
  std::set<std::string, std::less<>> erased_keys;
  std::vector<std::string> erased_prefixes;
  std::optional<std::uint64_t> last_pruned;
  bool has_cancelled_all = false, is_removed = false;

  [[nodiscard]] bool hides_state() const noexcept { return state || is_removed; }
  [[nodiscard]] bool hides_timer(std::string_view name) const;
  [[nodiscard]] bool hides_entry(std::string_view key) const;
  [[nodiscard]] bool hides_event(std::uint64_t number) const;

  // Returns the first key from `from` on that no erased prefix hides, or nullopt if there is none.
  [[nodiscard]] std::optional<std::string> first_kept_key(std::string from) const;

  [[nodiscard]] std::vector<timer_record> list_timers(std::size_t count_max) const;
  [[nodiscard]] std::vector<actor_entry> list_entries(const entry_range& which) const;
  [[nodiscard]] std::vector<actor_event> list_events(std::uint64_t from, std::size_t count_max) const;
};

// Estimates from above what turns take in memory, and how many pages of the tables they change.
struct turn_cost {
  std::size_t size = 0, page_count = 0;

  void add(const atomic_writes& turn) noexcept;
};

// Turns wait until they change this many pages, or until readers have skipped this many records because of them.
inline constexpr std::size_t recent_page_count_max = 16'384, recent_skipped_count_max = 16'384;

// A replica shows a larger turn only when the tables have it, because a copy would hold up the cluster's thread.
[[nodiscard]] bool is_small_turn(const atomic_writes& turn) noexcept;

[[nodiscard]] inline auto timer_order(const timer_record& timer) noexcept {
  return std::tie(timer.due, timer.path, timer.name);
}

class recent_actors {
public:
  // Up to `expected_count` actors are added without a rehash, which would read the memory of all.
  explicit recent_actors(std::uint64_t epoch = 0, std::size_t expected_count = 0)
      : epoch_{epoch}, actors_(expected_count), owners_(expected_count) {}

  // Ignores the transfers.
  void add(const atomic_writes& turn);
  // The caller writes these first, and then calls `write`. `turn_admission` must have accepted all turns.
  [[nodiscard]] const atomic_writes& removals() const noexcept { return removals_; }
  result<void> write(write_transaction& txn, const actor_tables& tables) const;

  [[nodiscard]] std::uint64_t epoch() const noexcept { return epoch_; }
  [[nodiscard]] const turn_cost& cost() const noexcept { return cost_; }
  // Readers count the records that they had to skip. Writing the tables ends that work.
  void count_skipped(std::size_t count) const noexcept { skipped_count_ += count; }
  [[nodiscard]] bool is_crowded() const noexcept {
    return cost_.page_count > recent_page_count_max || skipped_count_ > recent_skipped_count_max;
  }

  // Both return null if the log has nothing of the actor. An actor stays at its address.
  [[nodiscard]] const recent_actor* find(std::string_view path) const;
  [[nodiscard]] const recent_actor* find(mailbox_id mailbox) const;
  [[nodiscard]] const string_map<recent_actor>& all() const noexcept { return actors_; }

  [[nodiscard]] std::vector<timer_record> timers_due(std::int64_t until, std::size_t count_max,
                                                     std::int64_t from, std::string_view from_path) const;
  [[nodiscard]] std::vector<std::string> select(const actor_selection& which, bool with_forgotten) const;
  [[nodiscard]] std::vector<std::string> scan_index(const index_scan& scan) const;

private:
  struct is_due_earlier {
    bool operator()(const timer_record* a, const timer_record* b) const noexcept {
      return timer_order(*a) < timer_order(*b);
    }
  };

  recent_actor& actor_at(const std::string& path);
  recent_actor& owner_at(const std::string& path, mailbox_id mailbox);
  void add_state(const state_write& write);
  void add_timer(const timer_write& write);
  void add_entry(const entry_write& write);
  void cancel_timers(recent_actor& actor);

  std::uint64_t epoch_;
  string_map<recent_actor> actors_;
  std::unordered_map<mailbox_id, recent_actor*> owners_;
  std::set<const timer_record*, is_due_earlier> timers_;
  recent_actor* last_changed_ = nullptr;
  atomic_writes removals_;
  turn_cost cost_;
  mutable std::atomic<std::size_t> skipped_count_{0};
};

}  // namespace posthorn
