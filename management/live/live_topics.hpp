// Shows a node's Kafka topics as the group `/topics` of its tree. A topic is not an actor: its row adds up the
// partitions that the node leads.
//
// Threads   its owner's.
#pragma once

#include "base/result.hpp"
#include "management/live/live_subscription.hpp"
#include "management/live/live_updates.hpp"
#include "management/live/live_view.hpp"

#include <boost/json/object.hpp>

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

namespace posthorn::http {

class live_topics {
public:
  static constexpr std::string_view group_path = "/topics";

  // Reads the topics again if that is due at `now`.
  void refresh(const live_view& node, std::int64_t now);
  // Appends the group to a snapshot of the tree, if there are topics. `root` is the number of the root's group.
  void add_to(live_snapshot& tree, std::uint32_t root, live_figure figure, std::size_t in_cell) const;
  // Returns the row of the topic that a subscription to `actor` names, by slot or by path.
  [[nodiscard]] result<boost::json::object> find(const live_subscription& want) const;

private:
  [[nodiscard]] boost::json::object row_of(std::size_t slot) const;

  std::vector<live_topic> topics_;    // by slot
  std::vector<std::uint64_t> rates_;  // records per second, by slot
  std::int64_t read_at_ = 0;
};

}  // namespace posthorn::http
