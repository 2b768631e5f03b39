#include "management/api/core/topology_request.hpp"

#include "management/views/json_body.hpp"
#include "net/http/query.hpp"

#include <algorithm>
#include <utility>
#include <variant>

namespace posthorn::http {

namespace json = boost::json;

std::shared_ptr<const topology> find_topology(const call& asked, const std::string& vhost) {
  return asked.node.topology == nullptr ? nullptr : asked.node.topology->find_topology(vhost);
}

std::vector<std::shared_ptr<const topology>> topologies_of(const call& asked) {
  std::vector<std::string> names;
  if (const auto* const vhost = asked.find("vhost")) {
    names.push_back(*vhost);
  } else {
    for (const auto& entry : asked.access->vhosts()) names.push_back(entry->what.name);
  }
  std::sort(names.begin(), names.end());
  std::vector<std::shared_ptr<const topology>> out;
  for (const auto& name : names) {
    if (!asked.may_see(name)) continue;
    if (auto found = find_topology(asked, name)) out.push_back(std::move(found));
  }
  return out;
}

result<topology_command> declaration(const call& asked, std::string_view section,
                                     const json::object& from_path) {
  auto fields = json_body(asked.request);
  if (!fields) return fields.error();
  // Who does not say `durable` means a passing queue, other than in a file.
  fields->emplace("durable", false);
  for (const auto& [name, value] : from_path) fields->insert_or_assign(name, value);
  definitions file;
  (section == "exchanges" ? file.exchanges
   : section == "queues"  ? file.queues
                          : file.bindings)
      .push_back(std::move(*fields));
  auto read = topology_of(file, asked["vhost"]);
  auto& commands = read.commands[asked["vhost"]];
  if (!commands.empty()) return std::move(commands.front());
  if (read.report.left_out.empty())
    return refused("the built-in exchanges and bindings of a virtual host cannot be changed");
  // "queues[0] 'orders': the field …": there is only one.
  const auto& why = read.report.left_out.front();
  const auto begin = why.find(": ");
  return refused(begin == std::string::npos ? why : why.substr(begin + 2));
}

std::string exchange_in_path(const std::string& name) { return name == "amq.default" ? std::string{} : name; }

bool has_flag(const call& asked, std::string_view name) {
  const auto parameters = parse_query(asked.request.query);
  return parameters && std::any_of(parameters->begin(), parameters->end(), [&](const auto& each) {
           return each.first == name && each.second == "true";
         });
}

response refusal_response(const refusal& why) {
  using enum refusal::kind;
  switch (why.why) {
    case not_found: return error_response(404, why.text);
    case access_refused: return error_response(401, why.text);
    case resource_error:
    case internal_error: return error_response(503, why.text);
    default: return error_response(400, why.text);
  }
}

void carry_out(const call& asked, decltype(topology_order::what) what, response when_done,
               const responder& answer) {
  if (asked.node.topology == nullptr) return answer(error_response(503, "there are no queues here"));
  asked.node.topology->change({asked["vhost"], asked.who->name, std::move(what), asked.external},
                              [answer, when_done = std::move(when_done)](const std::optional<refusal>& why) {
                                answer(why ? refusal_response(*why) : when_done);
                              });
}

}  // namespace posthorn::http
