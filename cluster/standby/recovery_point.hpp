// Computes the recovery point: the latest moment up to which a standby has everything that its cluster has
// committed, in the metadata and in every group.
//
// A *mark* says that a group had committed no more than an index at a moment. The moment is reached when the
// standby has that index, and the recovery point is the oldest of the moments that the groups have reached.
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
  // The maximum number of unreached marks per group. A further mark replaces the newest, which only makes the
  // steps coarser.
  static constexpr std::size_t open_marks_max = 512;

  // The standby had reached `before` when it last ran.
  explicit recovery_point(std::optional<time> before = {}) { tracks_[{}].reached = before; }

  // Sets the current list of all journal groups. Define a new group before calling `on_held` with the
  // metadata index that contains it.
  void define(const std::set<group_id>& groups);
  // Group 0 is the metadata group. Groups that are not defined are ignored.
  void on_mark(group_id group, std::uint64_t committed, time moment);
  // `index` is nullopt if the standby has discarded the group's content and has no full copy yet.
  void on_held(group_id group, std::optional<std::uint64_t> index);

  // Returns nullopt if some group has no full copy, or has never been reported.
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
