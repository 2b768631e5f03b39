// The actors that sleep although they have messages, in the order in which they wake. Memory has the totals of each kind, and
// a `spill_map` has the entries.
//
// The list is derived from the store, and ends with the process. Each start and each new leader builds it anew (ADR 47).
//
// Threads   a plain value.
#pragma once

#include "durable/scheduler/sleeper.hpp"
#include "persist/lmdb/spill_map.hpp"

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

struct sleeper_totals {
  std::array<std::uint64_t, wait_cause_count> by_cause{};
  std::uint64_t actors = 0, messages = 0, delayed_messages = 0, failing = 0, stopped = 0;

  [[nodiscard]] std::uint64_t of(wait_cause cause) const noexcept {
    return by_cause[static_cast<std::size_t>(cause)];
  }
  sleeper_totals& operator+=(const sleeper_totals& more) noexcept;
};

class sleeper_list {
public:
  explicit sleeper_list(spill_map& entries) noexcept : entries_{entries} {}

  // Replaces the entry of the same mailbox, if there is one.
  void put(sleeper one);
  [[nodiscard]] std::optional<sleeper> find(mailbox_id mailbox) const;
  std::optional<sleeper> take(mailbox_id mailbox);
  // The group's entries no longer count. `tidy` erases them.
  void drop_group(group_id group);
  // Looks at up to `count_max` entries. Returns true if it has more to erase.
  bool tidy(std::size_t count_max);

  [[nodiscard]] sleeper_totals totals(std::string_view kind) const;
  // These visit the entries of a kind until `visit` returns false. The first has the order in which they wake.
  using visitor = std::function<bool(const sleeper&)>;
  void each_waiting(std::string_view kind, wait_cause cause, const visitor& visit) const;
  void each_by_depth(std::string_view kind, const visitor& visit) const;
  // Return the earliest `head_since` and `stands_since` of a kind, or 0.
  [[nodiscard]] std::int64_t head_since(std::string_view kind) const;
  [[nodiscard]] std::int64_t stands_since(std::string_view kind) const;

private:
  [[nodiscard]] bool is_dropped(const sleeper_facts& one) const;
  void count(const sleeper& one, bool is_added);
  void erase(const sleeper& one);
  bool each_in(const std::string& index, const visitor& visit) const;
  [[nodiscard]] std::int64_t earliest(std::string_view kind, char index,
                                      std::int64_t sleeper_facts::*time) const;

  spill_map& entries_;
  std::map<std::string, std::map<group_id, sleeper_totals>, std::less<>> totals_;
  std::map<group_id, std::uint64_t> dropped_up_to_;  // a serial
  std::uint64_t last_serial_ = 0, live_count_ = 0, dropped_count_ = 0;
  std::string tidy_from_;
};

}  // namespace posthorn
