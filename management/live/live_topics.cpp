#include "management/live/live_topics.hpp"

#include "base/json_text.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/monitoring/actor_json.hpp"
#include "management/live/live_listing.hpp"
#include "management/live/live_tree.hpp"
#include "net/http/query.hpp"

#include <algorithm>
#include <string>
#include <utility>

namespace posthorn::http {
namespace {

std::string path_of_live_topic(const live_topic& topic) {
  return std::string{live_topics::group_path} + '/' +
         percent_encoded(topic.vhost == "/" ? topic.name : topic.name + " (" + topic.vhost + ')');
}

}  // namespace

void live_topics::refresh(const live_view& node, std::int64_t now) {
  constexpr std::int64_t interval_min = 900;
  const auto passed = now - read_at_;
  if (passed >= 0 && passed < std::max<std::int64_t>(interval_min, std::ssize(topics_))) return;
  read_at_ = now;
  const auto before = std::exchange(topics_, node.list_topics());
  rates_.assign(topics_.size(), 0);
  for (std::size_t slot = 0; passed > 0 && slot < std::min(before.size(), topics_.size()); ++slot) {
    const auto &earlier = before[slot], &topic = topics_[slot];
    if (earlier.partitions == topic.partitions && earlier.records < topic.records)
      rates_[slot] = (topic.records - earlier.records) * 1000 / static_cast<std::uint64_t>(passed);
  }
}

boost::json::object live_topics::row_of(std::size_t slot) const {
  const auto& topic = topics_[slot];
  actor_summary summary;
  summary.path = path_of_live_topic(topic);
  summary.kind = "topic";
  summary.state = topic.is_stopped ? "stopped" : "running";
  auto out = actor_as_json(summary);
  out["slot"] = slot;
  out["mailbox_depth"] = topic.lag;
  out["handled"] = topic.records;
  auto& facts = out["topic"].emplace_object();
  facts["vhost"] = json_of_text(topic.vhost);
  facts["name"] = json_of_text(topic.name);
  return out;
}

void live_topics::add_to(live_snapshot& tree, std::uint32_t root, live_figure figure,
                         std::size_t in_cell) const {
  if (topics_.empty()) return;
  constexpr std::uint8_t state_running = 2, state_stopped = 5;
  live_listing group{INT32_MAX, root, group_path, "topics"};
  for (std::size_t slot = 0; slot < topics_.size(); ++slot) {
    const auto& topic = topics_[slot];
    const live_child child{.state = topic.is_stopped ? state_stopped : state_running};
    const auto shown = figure == live_figure::waiting ? topic.lag : rates_[slot];
    group.cells.push_back(
        cell_of(child, figure == live_figure::restarts ? 0 : shown, /*is_unable=*/false, 0));
    group.waiting += topic.lag;
  }
  group.add_to(tree, in_cell, [this](std::size_t slot) { return row_of(slot); });
}

result<boost::json::object> live_topics::find(const live_subscription& want) const {
  for (std::size_t slot = 0; slot < topics_.size(); ++slot) {
    if (want.slot ? *want.slot != slot : want.path != path_of_live_topic(topics_[slot])) continue;
    auto out = row_of(slot);
    out["topic"].as_object()["partitions"] = list_of(topics_[slot].partitions);
    return out;
  }
  return error{errc::unreachable, "this node leads no partition of such a topic"};
}

}  // namespace posthorn::http
