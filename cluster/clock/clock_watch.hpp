// Keeps this member's cluster time equal to that of the others, measures how far their wall clocks
// differ, and chooses the member's date from them.
//
// A member sends a request to every other one when that comes up, and then once a second. The frames use the
// same connection as votes, so a member has corrected its time before it can win an election.
//
// Threads   the cluster's, except for `skew_of`.
#pragma once

#include "actors/node_clock.hpp"
#include "cluster/clock/clock_rules.hpp"
#include "cluster/consensus/schema_group.hpp"

#include <chrono>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <set>

namespace posthorn::cluster {

class clock_watch {
public:
  // Is constructed before the cluster's thread starts. The arguments outlive that thread.
  clock_watch(links& network, const schema_group& group, node_clock& clock, logger log,
              std::function<void()> on_date_change);
  clock_watch(const clock_watch&) = delete;
  clock_watch& operator=(const clock_watch&) = delete;

  // Is called before the links serve.
  void serve();

  // Returns how far that member's wall clock is ahead of this node's, or nullopt if it has not responded.
  [[nodiscard]] std::optional<std::chrono::milliseconds> skew_of(node_number member) const;

private:
  // These are offsets from this member's steady clock.
  struct member_dates {
    clock_offset wall;
    std::optional<std::int64_t> confirmed{};
  };

  void on_tick();
  void request(node_number member);
  void on_frame(node_number from, const frame& what);
  void on_down(node_number member);
  void compare(node_number with, clock_standing its_standing, clock_offset offset);
  void count_agreement();
  void update_date();

  links& network_;
  const schema_group& group_;
  node_clock& clock_;
  const logger log_;
  const std::function<void()> on_date_change_;
  std::map<node_number, member_dates> dates_;
  clock_standing standing_ = clock_standing::estimated;
  std::set<node_number> matching_;  // These members had the same cluster time in their last response.

  mutable std::mutex mutex_;  // guards `skews_`
  std::map<node_number, std::chrono::milliseconds> skews_;
};

}  // namespace posthorn::cluster
