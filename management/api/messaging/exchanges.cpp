// Exchanges, as in RabbitMQ's management API. In paths the default exchange is called amq.default.
#include "access/definitions/topology_definitions.hpp"
#include "access/policy.hpp"
#include "management/api/cluster/members.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/listing.hpp"
#include "management/api/core/object_list.hpp"
#include "management/api/core/topology_request.hpp"
#include "management/views/json_body.hpp"
#include "management/views/rated_counter.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn::http {

namespace json = boost::json;

namespace {

// With the messages that went in and out, on all nodes.
json::object exchange_as_json(const exchange_state& exchange, const vhost_entry* rules,
                              std::string_view vhost, std::int64_t now,
                              const std::vector<member_summary>& others) {
  constexpr std::array<rated_counter_name, 3> names = {{{"publish_in", "publish_in_details"},
                                                        {"publish_out", "publish_out_details"},
                                                        {"unroutable", "unroutable_details"}}};
  auto out = entry_of(exchange.definition, vhost);
  const auto counts = exchange.figures->numbers();
  const auto rates = exchange.figures->rates(now);
  json::object passed;
  for (std::size_t i = 0; i < names.size(); ++i) {
    rated_counter all{counts[i], rates[i]};
    for (const auto& member : others) {
      if (!member.report) continue;
      const auto its = member.report->exchanges.find({std::string{vhost}, exchange.definition.name});
      if (its != member.report->exchanges.end()) all += its->second[i];
    }
    add_figure(passed, names[i], all);
  }
  out["message_stats"] = std::move(passed);
  out["binding_count"] = exchange.bindings.size();
  if (rules != nullptr && rules->policies.ordinary.size() != 0) {
    if (const auto policy = apply(rules->policies, policy_subject::exchange, exchange.definition.name).policy)
      out["policy"] = text_of(*policy);
  }
  return out;
}

}  // namespace

response list_exchanges(const call& asked) {
  const auto now = asked.node.topology == nullptr ? 0 : asked.node.topology->now();
  const auto snapshots = topologies_of(asked);
  std::vector<std::pair<const topology*, const exchange_state*>> found;
  for (const auto& where : snapshots) {
    const auto first = static_cast<std::ptrdiff_t>(found.size());
    where->for_each_exchange([&](const exchange_state& each) {
      if (!each.is_hidden()) found.emplace_back(where.get(), &each);
    });
    std::sort(found.begin() + first, found.end(), [](const auto& a, const auto& b) {
      return a.second->definition.name < b.second->definition.name;
    });
  }
  const auto others = other_members(asked);
  const auto entry = [&](std::size_t i) {
    const auto& vhost = found[i].first->vhost();
    return exchange_as_json(*found[i].second, asked.access->find_vhost(vhost).get(), vhost, now, others);
  };
  const auto name = [&](std::size_t i) { return found[i].second->definition.name; };
  return object_list(asked.request.query, list_source{found.size(), entry, name});
}

response show_exchange(const call& asked) {
  const auto wanted = listing::of(asked.request.query);
  if (!wanted) return error_response(wanted.error());
  const auto where = find_topology(asked, asked["vhost"]);
  const auto name = exchange_in_path(asked["exchange"]);
  const auto* const found = where == nullptr ? nullptr : where->find_exchange(name);
  if (found == nullptr || found->is_hidden())
    return error_response(404, "there is no exchange '" + name + "'");
  auto out = exchange_as_json(*found, asked.access->find_vhost(asked["vhost"]).get(), asked["vhost"],
                              asked.node.topology->now(), other_members(asked));
  // Nobody counts by channel and queue: it would cost each message more than it is worth.
  out["incoming"] = json::array{};
  out["outgoing"] = json::array{};
  return {200, "application/json", wanted->text_of(out), {}};
}

void set_exchange(const call& asked, const responder& answer) {
  const auto name = exchange_in_path(asked["exchange"]);
  if (name.empty() || name.starts_with("amq."))
    return answer(error_response(401, "names that begin with amq. are reserved"));
  json::object given{{"name", text_of(name)}};
  if (const auto fields = json_body(asked.request); fields && !fields->contains("type"))
    given["type"] = "direct";
  auto command = declaration(asked, "exchanges", given);
  if (!command) return answer(error_response(command.error()));
  const auto where = find_topology(asked, asked["vhost"]);
  const bool is_new = where != nullptr && where->find_exchange(name) == nullptr;
  carry_out(asked, std::get<declare_exchange>(std::move(*command)), {is_new ? 201U : 204U, {}, {}, {}},
            answer);
}

void erase_exchange(const call& asked, const responder& answer) {
  const auto name = exchange_in_path(asked["exchange"]);
  if (name.empty() || name.starts_with("amq."))
    return answer(error_response(401, "the exchange '" + name + "' is reserved"));
  const auto where = find_topology(asked, asked["vhost"]);
  // To AMQP it is a success to delete what is not there.
  if (where == nullptr || where->find_exchange(name) == nullptr)
    return answer(error_response(404, "there is no exchange '" + name + "'"));
  carry_out(asked, delete_exchange{name, has_flag(asked, "if-unused")}, done(), answer);
}

}  // namespace posthorn::http
