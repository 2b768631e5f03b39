// The time of a node. docs/reference/clocks.md has the rules, and what follows from them for whom.
//
//   now    what durations are counted by: it goes on while the machine sleeps, and does not jump when somebody sets the
//          wall clock. In milliseconds since 1970, as the wall clock had them when the store was made.
//   date   the wall clock: what people read, and what a date is due by. A member follows its wall clock only
//          while the majority's clocks agree with it (cluster/clock/date_rules.hpp).
//   cluster time   what the logs of Raft groups count in. It is `now` plus an offset that no wall clock changes. Members keep
//          it equal (cluster/clock/clock_watch.hpp), and a correction is the only thing that moves `now` back.
//   shared time    the cluster time on a member, and `now` on a standalone node.
//
// While a node is down, only the wall clock can say how long that was. What the node writes down of both (persist/
// kept_clock.hpp) lets the next start count that time, and none of the changes before. Retention does not count it, and
// asks `stops` what to leave out.
//
// Threads   `go_on` before the first actor, `look` and `on_kept` by one; the rest any.
#pragma once

#include "persist/tables/kept_clock.hpp"

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <limits>
#include <mutex>
#include <optional>

namespace posthorn {

// Since the machine has started, with the time in which it slept (CLOCK_BOOTTIME).
[[nodiscard]] std::chrono::nanoseconds time_since_boot() noexcept;

class node_clock {
public:
  // Milliseconds. `steady` counts sleep, and is never set.
  struct reading {
    std::int64_t wall = 0, steady = 0;
  };
  using source = std::function<reading()>;

  // By the machine's clocks, or by those of a test.
  explicit node_clock(source clocks = {});

  // By what an earlier run of the node has kept; nothing: there was none.
  void go_on(const std::optional<kept_clock>& kept);

  [[nodiscard]] std::int64_t now() const {
    return begin_.load(std::memory_order_relaxed) +
           (clocks_ ? clocks_().steady
                    : std::chrono::duration_cast<std::chrono::milliseconds>(time_since_boot()).count());
  }
  // Returns the machine's own clocks, whatever the other members say.
  [[nodiscard]] reading read() const;
  [[nodiscard]] std::int64_t date() const;
  // When it was by the wall clock of today that `now` said this, and the other way round.
  [[nodiscard]] std::int64_t date_of(std::int64_t time) const noexcept {
    return moved(time, boot_date_ - begin_);
  }
  [[nodiscard]] std::int64_t time_of(std::int64_t date) const noexcept {
    return moved(date, begin_ - boot_date_);
  }

  // From this call on, a jump of the wall clock does not change the date. Only `confirm_date` does.
  void share_date() noexcept { date_source_ = date_source::unconfirmed; }
  // Sets the date at which the steady clock was 0. Returns the change, and ignores one below a second.
  std::int64_t confirm_date(std::int64_t boot_date);
  [[nodiscard]] std::int64_t boot_date() const noexcept { return boot_date_; }
  // Returns false between those two calls. Nothing is due by date meanwhile.
  [[nodiscard]] bool is_date_confirmed() const noexcept { return date_source_ != date_source::unconfirmed; }

  // False if the wall clock at the start showed a time before the last one in the store.
  [[nodiscard]] bool knows_downtime() const noexcept { return knows_downtime_; }

  // Adding this to a time of this node gives the cluster time.
  [[nodiscard]] std::int64_t cluster_ahead() const noexcept { return is_detached_ ? cluster_ahead_ : ahead_; }
  [[nodiscard]] std::int64_t cluster_time() const { return now() + cluster_ahead(); }
  // The cluster time follows the wall clock until this is called for the first time in the life of the store.
  void detach_cluster_time();
  [[nodiscard]] bool is_cluster_time_detached() const noexcept { return is_detached_; }
  // A correction forward changes the offset, and one backward changes `now`. Neither makes a stored time due sooner.
  void correct_cluster_time(std::int64_t by);

  // Adding this to a time of this node gives the shared time.
  [[nodiscard]] std::int64_t shared_ahead() const noexcept {
    return is_detached_ ? cluster_ahead_.load() : 0;
  }
  // Returns when this node was stopped, in shared time. A correction forward counts as a stop.
  [[nodiscard]] downtime shared_stops() const;
  // The same by `now`.
  [[nodiscard]] downtime stops() const;
  // A member holds data that is older than itself. For that time, it takes the stops of a member with the same cluster time.
  void complete_stops(const downtime& of_member);

  // To be called now and then: by how much the wall clock was set since the last look; 0: it was not.
  std::int64_t look();
  // `to_keep` has to be stored for the next start when `is_to_be_kept` says that it has changed, or is old.
  [[nodiscard]] kept_clock to_keep() const;
  [[nodiscard]] bool is_to_be_kept() const;
  void on_kept(const kept_clock& kept) { kept_ = kept; }

private:
  enum class date_source : std::uint8_t { wall_clock, unconfirmed, members };

  // A client may name any time, up to the end of the numbers.
  [[nodiscard]] static std::int64_t moved(std::int64_t at, std::int64_t by) noexcept {
    std::int64_t sum = 0;
    if (!__builtin_add_overflow(at, by, &sum)) return sum;
    return by > 0 ? std::numeric_limits<std::int64_t>::max() : std::numeric_limits<std::int64_t>::min();
  }

  source clocks_;             // none: the machine's
  mutable std::mutex mutex_;  // is held to change the atomics, and to read several of them consistently
  std::atomic<std::int64_t> begin_{0}, ahead_{0}, cluster_ahead_{0}, boot_date_{0};
  std::atomic<date_source> date_source_{date_source::wall_clock};
  std::atomic<bool> is_detached_{false};
  bool knows_downtime_ = true;
  kept_clock kept_;
  downtime stops_;  // in shared time; `mutex_` guards it
};

}  // namespace posthorn
