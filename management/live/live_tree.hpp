// A snapshot of the actor tree: one row for each supervisor, and one byte (a cell) for each of its children.
//
//   bits 0 to 2   the child's state, in the order of `child_state`; a running child that makes no
//                 progress counts as backing off
//   bits 3 to 5   the magnitude of the shown metric: 0, 1 or more, 10, 100, 1,000 or more
//   bit 6         the child has failed within the last minute
//   bit 7         the slot is empty
//
// If there are more children than the browser wants cells, one cell represents several adjacent children and
// shows the worst of them. A group (a supervisor) with few children also lists them as rows: `singles`, by
// slot.
//
// Owns      the numbers of the groups, which are stable for this object's lifetime, and the last scan of the
//           tree.
// Threads   its owner's.
#pragma once

#include "management/live/live_subscription.hpp"
#include "management/live/live_updates.hpp"
#include "management/live/live_view.hpp"
#include "management/views/actor_tree_view.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace posthorn::http {

[[nodiscard]] std::uint8_t cell_of(const live_child& child, std::uint64_t figure, bool is_unable,
                                   std::int64_t now) noexcept;
// Merges each run of `count` adjacent cells into one.
[[nodiscard]] std::vector<std::uint8_t> merged_cells(const std::vector<std::uint8_t>& octets,
                                                     std::size_t count);

class live_tree {
public:
  // Groups with more than `few` children have only cells, as do all groups after the first `singles_max`
  // listed children.
  static constexpr std::size_t few = 40, singles_max = 1000;
  // A group with more slots is not rescanned between full scans when one of its children ends.
  static constexpr std::size_t quick_max = 4096;
  // Such a group is scanned less often the larger it is, because each child takes a microsecond.
  static constexpr std::size_t calm_slots_per_ms = 4;

  // With `hides_outboxes`, an outbox is omitted unless it is down, so that a queue appears only on its own node.
  live_tree(const live_view& node, const actor_tree_view& actors, std::string path, live_figure figure,
            std::size_t cells_max, bool hides_outboxes = false);

  // Scans the whole tree. Fails if there is no supervisor at this path.
  result<void> look(std::int64_t now, const std::set<std::string>& unable);
  // Rescans the actors in `changed`.
  void look_at(const std::set<std::string>& changed, std::int64_t now, const std::set<std::string>& unable);

  [[nodiscard]] std::shared_ptr<const live_snapshot> picture();
  // Returns the paths of children that are down or make no progress.
  [[nodiscard]] std::vector<std::string> down() const;
  // A counter that changes whenever the tree does.
  [[nodiscard]] std::uint64_t changes() const noexcept { return changes_; }
  // Returns the number of the supervisor at this path, or nullopt if it is not in the tree.
  [[nodiscard]] std::optional<std::uint32_t> number_of(const std::string& path) const;
  // Returns the number of adjacent children that one cell represents.
  [[nodiscard]] std::size_t in_cell() const;

private:
  struct group {
    live_group what;
    std::uint32_t number = 0;
    std::optional<std::uint32_t> parent{};
    live_child own{};  // as its supervisor sees it
    std::uint64_t waiting = 0, handled = 0;
    std::int64_t looked_at = 0;
    bool has_news = false;  // a child has had an event since `looked_at`
    std::vector<std::uint8_t> octets{};
    std::vector<std::uint64_t> handled_before{};  // by slot, for rates
    // The names of the children that are not supervisors, by slot. Filled only if there are few.
    std::map<std::uint32_t, std::string> named{};
    std::set<std::string> down{};      // names
    std::vector<live_child> groups{};  // the child supervisors
  };

  result<void> look_at_group(group& one, std::int64_t now, const std::set<std::string>& unable);
  void look_below(const std::string& path, std::optional<std::uint32_t> parent, const live_child& own,
                  std::int64_t now, const std::set<std::string>& unable, std::vector<std::string>& order);
  [[nodiscard]] std::uint64_t figure_of(const live_child& child, group& in, double seconds) const;
  void note_change(std::int64_t now);
  [[nodiscard]] std::string row_of(const group& one, std::size_t& singles) const;

  const live_view& node_;
  const actor_tree_view& actors_;
  const std::string path_;
  const live_figure figure_;
  const std::size_t cells_max_;
  const bool hides_outboxes_;

  std::unordered_map<std::string, group> groups_;  // by path
  std::vector<std::string> order_;                 // their paths, parents before children
  std::uint32_t last_number_ = 0;
  std::uint64_t changes_ = 0;
  std::shared_ptr<const live_snapshot> picture_;  // null if the tree has changed since it was built
};

}  // namespace posthorn::http
