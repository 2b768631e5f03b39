#include "cli/cluster/cluster_status.hpp"

#include "base/answer_field.hpp"
#include "cli/api_request.hpp"
#include "cli/cluster/standby.hpp"
#include "cli/terminal/text_table.hpp"

#include <CLI/CLI.hpp>
#include <boost/json/array.hpp>
#include <boost/json/serialize.hpp>

#include <memory>
#include <string>

namespace posthorn {
namespace {

namespace json = boost::json;

std::string state_of_member(const json::value& node) {
  if (part(node, "running") != true) return "down";
  std::string out = part(node, "answers") == true ? "running" : "no answer";
  if (part(node, "being_drained") == true) out += ", being drained";
  for (const auto& alarm : items_at(node, "alarms")) out += ", low on " + cell_of(alarm);
  return out;
}

std::string members_as_text(const json::value& all, const terminal& screen) {
  constexpr auto right = text_table::align::right;
  text_table table{{{"node"},
                    {"address"},
                    {"state"},
                    {"role"},
                    {"schema", right},
                    {"queues", right},
                    {"connections", right},
                    {"outbox", right}}};
  const auto leader = text_at(all, "leader");
  std::size_t running = 0;
  for (const auto& node : items_at(all, "nodes")) {
    const auto count = [&](std::string_view key) {
      return part(node, key).is_null() ? "-" : with_thousands(number_at(node, key));
    };
    const auto name = text_at(node, "name");
    const auto* const role = name == leader                  ? "leader"
                             : part(node, "votes") == true   ? "voter"
                             : part(node, "standby") == true ? "standby"
                                                             : "learner";
    if (part(node, "running") == true) ++running;
    const auto zone = text_at(node, "zone");
    table.add_row({name, text_at(node, "address") + (zone.empty() ? "" : " in " + zone),
                   state_of_member(node), role, count("schema_index"), count("queues"), count("connections"),
                   count("outbox")});
  }
  text_table head{{text_table::column{}, text_table::column{}}};
  head.add_row({"cluster", text_at(all, "name") + " (" + text_at(all, "id") + ')'});
  head.add_row({"nodes", std::to_string(running) + " of " + std::to_string(items_at(all, "nodes").size()) +
                             " running"});
  head.add_row({"leader", part(all, "majority") != true
                              ? "none: no majority, so nothing can be declared, bound or deleted"
                          : leader.empty() ? "none: an election is under way"
                                           : leader + ", in term " + std::to_string(number_at(all, "term"))});
  if (part(all, "spreading") == true)
    head.add_row({"groups", "are being rebalanced, or will be once the nodes are stable"});
  return head.to_string() + '\n' + table.to_string(screen);
}

std::string replica_in_words(const json::value& replica) {
  if (part(replica, "node").is_null()) return "(forgotten)";
  const auto lag = number_at(replica, "lag");
  return text_at(replica, "node") + (part(replica, "running") != true     ? " (down)"
                                     : part(replica, "gets_copy") == true ? " (receiving a copy)"
                                     : part(replica, "votes") != true     ? " (no vote)"
                                     : lag != 0 ? " (" + with_thousands(lag) + " behind)"
                                                : "");
}

std::string groups_as_text(const json::array& groups, const terminal& screen) {
  if (groups.empty()) return {};
  constexpr auto right = text_table::align::right;
  text_table table{{{"Raft group"}, {"leader"}, {"term", right}, {"queues", right}, {"replicas"}}};
  for (const auto& group : groups) {
    std::string replicas;
    for (const auto& one : items_at(group, "replicas"))
      replicas += (replicas.empty() ? "" : ", ") + replica_in_words(one);
    if (!items_at(group, "chosen").empty()) replicas += "; chosen by hand";
    table.add_row({std::to_string(number_at(group, "id")),
                   part(group, "leader").is_null() ? "none" : text_at(group, "leader"),
                   std::to_string(number_at(group, "term")), with_thousands(number_at(group, "queues")),
                   replicas});
  }
  return '\n' + table.to_string(screen);
}

}  // namespace

exit_code print_cluster_status(const command_context& context) {
  const auto all = http_get_json(context.access, "/api/cluster");
  if (!all) return context.fail(all.error());
  if (context.is_json) {
    context.out << json::serialize(*all) << '\n';
  } else if (part(*all, "clustered") == true) {
    context.out << members_as_text(*all, context.screen)
                << groups_as_text(items_at(*all, "groups"), context.screen)
                << standbys_as_text(*all, context.screen);
  } else {
    context.out
        << "This node is standalone. Start it with --cluster to form a cluster that keeps all its data.\n"
           "To try three nodes on this machine: posthorn cluster start-local 3\n";
  }
  return part(*all, "majority") == true ? exit_code::ok : exit_code::check_failed;
}

void add_cluster_status(CLI::App& group, command_context& context) {
  group.add_subcommand("status", "Show nodes, Raft groups; exit 1 without majority")->callback([&context] {
    context.action = [&context] { return print_cluster_status(context); };
  });
  const auto name = std::make_shared<std::string>();
  const auto is_forced = std::make_shared<bool>(false);
  auto* forget = group.add_subcommand("forget", "Remove a permanently lost node from the cluster");
  forget->add_option("NODE", *name, "Node name; the node must be stopped")->required()->option_text(" ");
  forget->add_flag("--force", *is_forced, "Even if it has queues, which are then lost");
  forget->callback([&context, name, is_forced] {
    context.action = [&context, name, is_forced] {
      return order(context, "DELETE",
                   "/api/cluster/nodes/" + percent_encoded(*name) + (*is_forced ? "?force=true" : ""),
                   std::nullopt, "the node " + *name + " is forgotten");
    };
  });
}

}  // namespace posthorn
