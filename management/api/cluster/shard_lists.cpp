#include "management/api/cluster/shard_lists.hpp"

#include "base/answer_field.hpp"
#include "base/json_text.hpp"

#include <algorithm>
#include <set>
#include <utility>

namespace posthorn::http {

boost::json::array joined_actor_names(const pages_of_nodes& pages, std::size_t count) {
  std::set<std::string_view> names;
  for (const auto& [node, page] : pages) {
    if (!page.is_array()) continue;
    for (const auto& name : page.get_array()) {
      if (name.is_string()) names.insert(std::string_view{name.get_string()});
    }
  }
  boost::json::array out;
  for (auto name = names.begin(); name != names.end() && out.size() < count; ++name)
    out.emplace_back(json_of_text(*name));
  return out;
}

boost::json::object joined_actor_pages(
    const pages_of_nodes& pages, std::size_t count, const std::string& first,
    const std::function<std::optional<node_number>(const std::string& actor)>& leader_of) {
  std::map<std::string, const boost::json::value*> by_name;
  bool has_more = false;
  for (const auto& [node, page] : pages) {
    has_more = has_more || !text_at(page, "next").empty();
    for (const auto& actor : items_at(page, "actors")) {
      // Only the leader knows whether an actor is awake, and how many messages wait for it.
      const auto [entry, is_new] = by_name.try_emplace(text_at(actor, "name"), &actor);
      if (!is_new && leader_of(entry->first) == node) entry->second = &actor;
    }
  }
  std::vector<const boost::json::value*> in_front, in_order;
  for (const auto& [name, actor] : by_name) {
    if (number_at(*actor, first) != 0) in_front.push_back(actor);
    if (in_order.size() < count) in_order.push_back(actor);
  }
  std::stable_sort(in_front.begin(), in_front.end(), [&first](const auto* a, const auto* b) {
    return number_at(*a, first) > number_at(*b, first);
  });
  in_front.resize(std::min(in_front.size(), count));
  boost::json::array actors;
  for (const auto* actor : in_front) actors.push_back(*actor);
  for (const auto* actor : in_order) {
    if (std::find(in_front.begin(), in_front.end(), actor) == in_front.end()) actors.push_back(*actor);
  }
  boost::json::object out;
  out["actors"] = std::move(actors);
  out["next"] = nullptr;
  if ((has_more || by_name.size() > count) && !in_order.empty()) out["next"] = part(*in_order.back(), "name");
  return out;
}

std::vector<boost::json::object> joined_kinds(std::vector<boost::json::object> entries) {
  const auto number_of = [](const boost::json::value& value) {
    return value.is_int64() ? value.get_int64() : 0;
  };
  std::vector<boost::json::object> out;
  for (auto& entry : entries) {
    boost::json::object share;
    for (const auto* field : {"node", "shards_led", "turns", "awake", "waiting", "failures"})
      share[field] = entry[field];
    entry.erase("shards_led");
    if (out.empty() || out.back()["name"] != entry["name"]) {
      out.emplace_back(std::move(entry))["nodes"].emplace_array();
    } else {
      auto& sum = out.back();
      for (const auto* field : {"awake", "waiting", "turns", "failures", "memory_bytes"})
        sum[field] = number_of(sum[field]) + number_of(entry[field]);
      if (number_of(entry["last_turn_at"]) > number_of(sum["last_turn_at"]))
        sum["last_turn_at"] = entry["last_turn_at"];
    }
    out.back()["nodes"].get_array().push_back(std::move(share));
  }
  return out;
}

}  // namespace posthorn::http
