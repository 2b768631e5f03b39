#include "management/api/definitions/links.hpp"

#include "access/definitions/definitions.hpp"
#include "access/held_copy.hpp"
#include "access/links/link_definitions.hpp"
#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "base/readable_text.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/object_list.hpp"
#include "management/api/core/other_nodes.hpp"
#include "management/api/definitions/link_json.hpp"
#include "net/http/query.hpp"

#include <array>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace posthorn::http {
namespace {

namespace json = boost::json;

bool is_requested_vhost(const call& asked, const std::string& vhost) {
  const auto* const named = asked.find("vhost");
  return (named == nullptr || *named == vhost) && asked.may_see(vhost);
}

bool is_requested_link(const call& asked, const link_report& link) {
  const auto* const shovel = asked.find("shovel");
  const auto* const id = asked.find("id");
  return (shovel == nullptr || (link.kind == link_kind::shovel && link.name == *shovel)) &&
         (id == nullptr || link.id == *id) && is_requested_vhost(asked, link.vhost);
}

bool is_shovel_entry(const json::value& link) { return text_at(link, "kind") == "shovel"; }

response no_such_link(const call& asked) {
  const auto* const shovel = asked.find("shovel");
  return error_response(
      404, "there is no " +
               (shovel != nullptr ? "shovel " + in_quotes(*shovel) : "link " + in_quotes(asked["id"])) +
               " in the virtual host " + in_quotes(asked["vhost"]));
}

bool has_no_links(const part_of_answer& node) { return node.told && node.told->status == 404; }

link_end_report planned_link_end(const shovel_end& end) {
  const auto& uri = end.uris.front();
  return {uri.shown(), end.protocol, uri.vhost,        uri.is_local(),
          end.queue,   end.exchange, end.exchange_key, end.address};
}

// Returns the requested shovels as they look before a node has started them.
std::vector<link_report> planned_shovels(const call& asked) {
  std::vector<link_report> out;
  const auto held_at = held_since(*asked.access);
  for (const auto& vhost : asked.access->vhosts()) {
    if (!has_links(*vhost) || !is_requested_vhost(asked, vhost->what.name)) continue;
    for (const auto& shovel : shovels_of(*vhost)) {
      link_report link{.vhost = vhost->what.name,
                       .name = shovel.options.name,
                       .source = planned_link_end(shovel.source),
                       .destination = planned_link_end(shovel.destination),
                       .since = shovel.options.created_at};
      if (held_at) {
        link.state = link_state::down;
        link.last_error = held_copy_reason;
        link.since = link.last_error_at = *held_at;
      }
      if (is_requested_link(asked, link)) out.push_back(std::move(link));
    }
  }
  return out;
}

response links_of_this_node(const call& asked) {
  const auto node = asked.node.broker.node_name();
  json::array out;
  for (const auto& link : asked.node.broker.list_links()) {
    if (is_requested_link(asked, link)) out.push_back(link_as_json(link, node));
  }
  return json_response(out);
}

// A link that two nodes report is listed twice, so that the fault shows.
json::array joined_links(const std::vector<part_of_answer>& parts, const std::vector<link_report>& planned,
                         std::vector<std::string>& warnings) {
  std::multimap<std::array<std::string, 4>, json::value> sorted;
  std::set<std::pair<std::string, std::string>> shovels;
  const auto add = [&](json::value link) {
    std::array key{text_at(link, "vhost"), text_at(link, "name"), text_at(link, "kind"), text_at(link, "id")};
    if (is_shovel_entry(link)) shovels.emplace(key[0], key[1]);
    sorted.emplace(std::move(key), std::move(link));
  };
  for (const auto& node : parts) {
    if (has_no_links(node)) continue;
    auto list = node.told ? parse_json(node.told->body).value : json::value(nullptr);
    if (!list.is_array()) {
      warnings.push_back(node.told
                             ? "the node " + in_quotes(node.from.name) + " says: " + text_at(list, "reason")
                             : node.told.error().text);
      continue;
    }
    for (auto& link : list.get_array()) {
      if (link.is_object()) add(std::move(link));
    }
  }
  for (const auto& shovel : planned) {
    if (!shovels.contains({shovel.vhost, shovel.name})) add(link_as_json(shovel, ""));
  }
  json::array out;
  for (auto& [key, link] : sorted) out.push_back(std::move(link));
  return out;
}

void gather_links(const call& asked, std::function<response(const json::array&)> show,
                  const responder& answer) {
  if (asked.find("vhost") != nullptr) {
    if (auto refused = refusal_of(who_may::in_vhost, asked)) return answer(std::move(*refused));
  }
  const bool is_of_cluster =
      !is_for_one_part(asked.request) && parameter_in(asked.request.query, "node").value_or("*") == "*";
  merge_from_nodes(
      links_of_this_node, asked,
      [planned = is_of_cluster ? planned_shovels(asked) : std::vector<link_report>{},
       finish = std::move(show)](const std::vector<part_of_answer>& parts) {
        std::vector<std::string> warnings;
        auto out = finish(joined_links(parts, planned, warnings));
        add_warnings(out, warnings);
        return out;
      },
      answer);
}

void list_links_as(const call& asked, bool (*is_listed)(const json::value&),
                   json::object (*convert)(const json::value&), const responder& answer) {
  const auto show = [is_listed, convert, query = asked.request.query](const json::array& links) {
    std::vector<json::object> entries;
    for (const auto& link : links) {
      if (is_listed(link)) entries.push_back(convert(link));
    }
    return object_list(query, entries);
  };
  gather_links(asked, show, answer);
}

void hide_link_credentials(json::value& uris) {
  if (auto* const list = uris.if_array()) {
    for (auto& uri : *list) hide_link_credentials(uri);
    return;
  }
  const auto parsed = parse_link_uri(uris.is_string() ? std::string_view{uris.get_string()} : "");
  uris = text_of(parsed ? parsed->shown() : "");
}

// Returns null if the parameter does not exist.
json::value shovel_value_without_credentials(const call& asked) {
  for (const auto& entry : parameters_of(asked.access->exported())) {
    if (text_at(entry, "component") != shovel_component || text_at(entry, "vhost") != asked["vhost"] ||
        text_at(entry, "name") != asked["shovel"] || !part(entry, "value").is_object())
      continue;
    auto value = part(entry, "value");
    for (const auto* const key : {"src-uri", "dest-uri"}) hide_link_credentials(value.get_object()[key]);
    return value;
  }
  return nullptr;
}

response restart_link_on_this_node(const call& asked) {
  for (const auto& link : asked.node.broker.list_links()) {
    if (!is_requested_link(asked, link)) continue;
    const auto restarted = asked.node.actors.restart_actor(link.path);
    return restarted ? done() : error_response(503, restarted.error().text);
  }
  return no_such_link(asked);
}

}  // namespace

void list_links(const call& asked, const responder& answer) {
  if (!asked.who->may_monitor() && !asked.who->may_make_policies()) {
    return answer(
        error_response(401, "not allowed: the user has not been given the tag monitoring or policymaker"));
  }
  list_links_as(
      asked, [](const json::value&) { return true; },
      [](const json::value& link) { return link.get_object(); }, answer);
}

void list_shovels(const call& asked, const responder& answer) {
  list_links_as(asked, is_shovel_entry, as_shovel_status, answer);
}

void show_shovel(const call& asked, const responder& answer) {
  if (auto refused = refusal_of(who_may::known_operators, asked)) return answer(std::move(*refused));
  const auto show = [missing = no_such_link(asked),
                     value = shovel_value_without_credentials(asked)](const json::array& links) {
    if (links.empty()) return missing;
    auto out = as_shovel_status(links.front());
    out["component"] = text_of(shovel_component);
    out["value"] = value;
    return json_response(out);
  };
  gather_links(asked, show, answer);
}

void list_federation_links(const call& asked, const responder& answer) {
  list_links_as(
      asked, [](const json::value& link) { return !is_shovel_entry(link); }, as_federation_status, answer);
}

void list_down_federation_links(const call& asked, const responder& answer) {
  const auto is_down = [](const json::value& link) {
    return !is_shovel_entry(link) && text_at(link, "state") == "down";
  };
  list_links_as(asked, is_down, as_federation_status, answer);
}

void restart_link(const call& asked, const responder& answer) {
  if (held_since(*asked.access)) return answer(error_response(503, std::string{held_copy_reason}));
  const bool is_defined = asked.find("shovel") != nullptr && !planned_shovels(asked).empty();
  const auto otherwise = is_defined
                             ? error_response(503, "no node runs the shovel " + in_quotes(asked["shovel"]) +
                                                       " yet: try again, or see `posthorn cluster status`")
                             : no_such_link(asked);
  const auto join = [otherwise](const std::vector<part_of_answer>& parts) {
    auto out = otherwise;
    for (const auto& node : parts) {
      if (node.told && node.told->status == 204) return done();
      if (!node.from.is_running || has_no_links(node)) continue;
      out = node.told ? *node.told : error_response(503, node.told.error().text);
    }
    return out;
  };
  merge_from_nodes(restart_link_on_this_node, asked, join, answer);
}

void delete_shovel(const call& asked, const responder& answer) {
  if (auto refused = refusal_of(who_may::in_vhost, asked)) return answer(std::move(*refused));
  auto as_parameter = asked;
  as_parameter.values.emplace_back("component", std::string{shovel_component});
  as_parameter.values.emplace_back("name", asked["shovel"]);
  // As in RabbitMQ, deleting a missing shovel succeeds.
  delete_parameter(as_parameter,
                   [answer](response told) { answer(told.status == 404 ? done() : std::move(told)); });
}

}  // namespace posthorn::http
