// Finds the newest moment up to which a standby has all that its cluster has committed, in the schema and in every group.
//
// A *mark* says that a group had committed no more than an index at a moment. The moment is reached when the standby has that
// index, and the recovery point is the oldest of the moments that the groups have reached.
//
// Threads   none: a plain value.
#pragma once

#include "mailbox/message/ids.hpp"

#include <chrono>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>

namespace posthorn::cluster {

class recovery_point {
public:
  using time = std::chrono::milliseconds;
  // A group keeps so many marks that are not reached. A further one replaces the newest, which only makes the steps coarser.
  static constexpr std::size_t open_marks_max = 512;

  // The standby had reached `before` when it last ran.
  explicit recovery_point(std::optional<time> before = {}) { tracks_[{}].reached = before; }

  // These are all journal groups by now. A new one is named before `on_held` tells of the schema that has it.
  void define(const std::set<group_id>& groups);
  // Group 0 is the schema. Groups that are not defined are passed over.
  void on_mark(group_id group, std::uint64_t committed, time moment);
  // Nothing: the standby has given up the group's content, and has no whole copy yet.
  void on_held(group_id group, std::optional<std::uint64_t> index);

  // Nothing: some group has no whole copy, or has never been heard of.
  [[nodiscard]] std::optional<time> moment(const std::set<group_id>& left_out = {}) const;

private:
  struct mark {
    std::uint64_t committed = 0;
    time moment{0};
  };
  struct track {
    std::optional<time> reached{};
    std::deque<mark> open{};
  };

  std::map<group_id, track> tracks_;
};

}  // namespace posthorn::cluster
