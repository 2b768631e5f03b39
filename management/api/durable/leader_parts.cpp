#include "management/api/durable/leader_parts.hpp"

#include "access/group_record.hpp"
#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "management/api/core/background_request.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/other_nodes.hpp"
#include "management/api/durable/actors_at_leaders.hpp"

#include <set>
#include <utility>

namespace posthorn::http {
namespace {

bool has_all_leaders(const access_registry& access, const pages_of_nodes& pages, std::string_view prefix) {
  std::set<std::uint64_t> led;
  for (const auto& [node, page] : pages) {
    for (const auto& id : items_at(page, "led")) {
      if (id.is_int64()) led.insert(static_cast<std::uint64_t>(id.get_int64()));
    }
  }
  for (const auto& group : access.groups()) {
    if (led.contains(group->id.value)) continue;
    for (const auto& kind : group->kinds) {
      if (kind.starts_with(prefix) || prefix.starts_with(kind + '/')) return false;
    }
  }
  return true;
}

}  // namespace

given_values query_for_leaders(const call& asked) {
  auto given = given_values::in_query(asked.request);
  (void)given.text("node");
  (void)given.text("local");
  return given;
}

void answer_as_leader(const call& asked, const responder& answer,
                      std::function<result<boost::json::object>(durable_view&)> make) {
  auto* const actors = asked.node.durable;
  if (actors == nullptr) return answer(nothing_here(asked));
  answer_by_errand(asked, answer, [actors, make = std::move(make)](repair_view&) {
    const auto led = actors->led_groups();
    auto own = make(*actors);
    if (!own) return failure_at_leaders(own.error());
    (*own)["led"] = boost::json::array(led.begin(), led.end());
    return json_response(*own);
  });
}

void merge_from_leaders(handler local, const call& asked,
                        std::function<boost::json::object(const leader_parts&)> join,
                        const responder& answer) {
  const bool is_of_one_node = if_member(asked.node.cluster) == nullptr ||
                              given_values::in_query(asked.request).text("node").value_or("*") != "*";
  const auto join_parts = [is_of_one_node, access = asked.access,
                           join = std::move(join)](const std::vector<part_of_answer>& parts) {
    leader_parts all;
    std::vector<std::string> missing;
    for (const auto& [from, told] : parts) {
      if (told && told->status == 400) return *told;
      if (!told || told->status != 200) {
        missing.push_back(told ? "the node " + in_quotes(from.name) + " says " + told->body
                               : told.error().text);
      } else if (auto page = json_value(told->body)) {
        all.pages[from.number] = std::move(*page);
      }
    }
    all.covers = [&](std::string_view prefix) {
      return is_of_one_node ? !all.pages.empty() : has_all_leaders(*access, all.pages, prefix);
    };
    auto out = json_response(join(all));
    add_warnings(out, missing);
    return out;
  };
  merge_from_nodes(local, asked, join_parts, answer);
}

}  // namespace posthorn::http
