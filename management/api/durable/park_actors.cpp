#include "management/api/durable/park_actors.hpp"

#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "management/api/core/background_request.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/other_nodes.hpp"
#include "management/api/messaging/moves.hpp"
#include "management/views/durable_view.hpp"
#include "management/views/json_body.hpp"
#include "net/http/query.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <algorithm>
#include <atomic>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace posthorn::http {
namespace {

constexpr std::size_t parked_actors_max = 10'000;
// The node that distributes a request begins the query of each part with this.
constexpr std::string_view part_marker = "local=1&";

struct park_request {
  move_request move;
  std::string filter;
  bool is_part = false;
};

result<park_request> park_request_of(const request& asked) {
  auto body = json_body(asked);
  if (!body) return body.error();
  const auto* const list = body->contains("names") ? body->at("names").if_array() : nullptr;
  if (list == nullptr || list->empty() || list->size() > parked_actors_max ||
      !std::all_of(list->begin(), list->end(), [](const auto& each) { return each.is_string(); }))
    return refused("the field 'names' must be a list of 1 to 10,000 names of durable actors");
  std::set<std::string> names;
  for (const auto& name : *list) names.emplace(name.get_string());
  body->erase("names");
  for (const auto& field : *body) {
    if (field.key() != "filter")
      return refused("unknown field " + in_quotes(field.key()) + ": expected names or filter");
  }
  const bool is_part = asked.query.starts_with(part_marker);
  request rest;
  rest.query = asked.query.substr(is_part ? part_marker.size() : 0);
  rest.body = json_text(*body);
  auto move = move_request_of(rest, move_kind::park);
  if (!move) return move.error();
  move->order.actors.assign(names.begin(), names.end());
  return park_request{std::move(*move), text_in(*body, "filter").value_or(""), is_part};
}

void park_own_actors(const call& asked, move_request wanted, std::vector<std::string> names,
                     const responder& answer) {
  wanted.order.which.queue = names.front();
  wanted.order.actors = std::move(names);
  run_move(asked, answer, std::move(wanted));
}

// The actors of one node, and its response.
struct park_part {
  std::optional<node_number> number{};  // nullopt for this node, and for actors without a leader
  std::string node{};                   // empty for actors without a leader
  std::vector<std::string> names{};
  result<response> told = response{};
};

std::vector<park_part> parts_by_node(const call& asked, const std::vector<std::string>& names) {
  const auto* const cluster = if_member(asked.node.cluster);
  if (cluster == nullptr) return {park_part{std::nullopt, asked.node.broker.node_name(), names}};
  const auto members = cluster->summary();
  std::map<std::string, park_part> parts;
  for (const auto& name : names) {
    const auto* const leader = members.find(cluster->home_of_actor(name));
    auto& part = parts[leader == nullptr ? "" : leader->name];
    part.names.push_back(name);
    if (leader == nullptr) continue;
    part.node = leader->name;
    if (!leader->is_self) part.number = leader->number;
  }
  std::vector<park_part> out;
  for (auto& [node, part] : parts) out.push_back(std::move(part));
  return out;
}

response joined_park_parts(const std::vector<park_part>& parts) {
  boost::json::array all;
  bool has_succeeded = false, goes_on = false;
  for (const auto& part : parts) {
    const auto parsed = part.told ? json_value(part.told->body) : part.told.error();
    auto out = parsed && parsed->is_object() ? parsed->get_object() : boost::json::object{};
    if (parsed && part.told->status < 300) {
      has_succeeded = true;
      goes_on = goes_on || part.told->status == 202;
    } else {
      const auto reason = parsed ? text_in(out, "reason").value_or("") : parsed.error().text;
      out.clear();
      out["error"] = text_of(reason);
    }
    out["node"] = part.node.empty() ? boost::json::value(nullptr) : boost::json::value(text_of(part.node));
    out["actors"] = part.names.size();
    all.push_back(std::move(out));
  }
  if (!has_succeeded) {
    const auto& first = parts.front().told;
    return first ? *first : error_response(503, first.error().text);
  }
  auto out = json_response(all);
  if (goes_on) out.status = 202;
  return out;
}

void park_on_all_nodes(const call& asked, const park_request& wanted, const responder& answer) {
  struct gathering {
    std::vector<park_part> parts;  // each response is written once, by the thread that brings it
    std::atomic<std::size_t> left{0};
  };
  const auto all = std::make_shared<gathering>();
  all->parts = parts_by_node(asked, wanted.move.order.actors);
  all->left = all->parts.size();
  for (auto& part : all->parts) {
    const auto take = [all, &part, answer](result<response> told) {
      part.told = std::move(told);
      if (--all->left == 0) answer(joined_park_parts(all->parts));
    };
    if (part.node.empty()) {
      take(overloaded(in_quotes(part.names.front()) + " currently has no leader: try again in a moment"));
    } else if (!part.number) {
      park_own_actors(asked, wanted.move, part.names, take);
    } else {
      auto passed = asked.request;
      passed.query = std::string{part_marker} + passed.query;
      passed.body =
          json_text(boost::json::object{{"names", list_of(part.names)}, {"filter", text_of(wanted.filter)}});
      pass_call(asked, *part.number, passed, cluster_view::order_time, take);
    }
  }
}

}  // namespace

void park_actors(const call& asked, const responder& answer) {
  auto wanted = park_request_of(asked.request);
  if (!wanted) return answer(error_response(wanted.error()));
  auto& order = wanted->move.order;
  order.which.vhost = "/";
  order.user = asked.account();
  order.changes.properties_size_max = asked.node.properties_size_max();
  for (const auto& name : order.actors) {
    if (auto no = refusal_to_take(asked, "/", name)) return answer(std::move(*no));
    if (asked.node.durable == nullptr || is_internal_actor(name) || !asked.node.durable->knows(name))
      return answer(error_response(404, "no kind of durable actor has the name " + in_quotes(name)));
  }
  if (auto no = refusal_to_send_on(asked, order)) return answer(std::move(*no));
  if (wanted->is_part) return park_own_actors(asked, wanted->move, order.actors, answer);
  park_on_all_nodes(asked, *wanted, answer);
}

}  // namespace posthorn::http
