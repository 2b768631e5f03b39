#include "cli/cluster/cluster_maintenance.hpp"

#include "base/answer_field.hpp"
#include "cli/api_request.hpp"
#include "cli/terminal/terminal.hpp"
#include "cli/verb.hpp"

#include <functional>
#include <map>
#include <thread>

namespace posthorn {
namespace {

result<std::string> name_of_node(const command_context& context, const drain_order& given) {
  if (!given.node.empty()) return given.node;
  const auto overview = http_get_json(context.access, "/api/overview");
  if (!overview) return overview.error();
  return text_at(*overview, "node");
}

std::string drain_path_of(const std::string& node) {
  return "/api/cluster/nodes/" + percent_encoded(node) + "/drain";
}

// Asks until the answer is the one that is waited for, or the time is over, and gives the last.
result<boost::json::value> last_answer_to(const command_context& context, const std::string& path,
                                          unsigned seconds,
                                          const std::function<bool(const boost::json::value&)>& is_awaited) {
  const auto end = std::chrono::steady_clock::now() + std::chrono::seconds{seconds};
  for (;;) {
    auto now = http_get_json(context.access, path);
    if (!now || is_awaited(*now) || std::chrono::steady_clock::now() >= end) return now;
    std::this_thread::sleep_for(std::chrono::milliseconds{100});  // how often the node is asked
  }
}

std::string groups_in_words(std::uint64_t count) {
  return std::to_string(count) + (count == 1 ? " group" : " groups");
}

std::string shares_in_words(const boost::json::value& cluster) {
  std::map<std::string, std::uint64_t> leads, replicas;
  for (const auto& group : items_at(cluster, "groups")) {
    ++leads[text_at(group, "leader")];
    for (const auto& one : items_at(group, "replicas")) ++replicas[text_at(one, "node")];
  }
  std::string out;
  for (const auto& node : items_at(cluster, "nodes")) {
    const auto name = text_at(node, "name");
    out += printable(name) + " leads " + std::to_string(leads[name]) + " of the " +
           groups_in_words(replicas[name]) + " that it has\n";
  }
  return out;
}

}  // namespace

exit_code rebalance_the_cluster(const command_context& context, const rebalance_order& given) {
  const auto taken = http_order_ok(context.access, {"POST", given.resets ? "/api/cluster/rebalance?reset=true"
                                                                         : "/api/cluster/rebalance"});
  if (!taken) return context.fail(taken.error());
  const auto is_over = [](const boost::json::value& all) { return part(all, "spreading") != true; };
  const auto all = last_answer_to(context, "/api/cluster", given.seconds, is_over);
  if (!all) return context.fail(all.error());
  if (!is_over(*all)) {
    context.err << "posthorn: the cluster is still rebalancing after " << given.seconds
                << " s, and continues in the background: see `posthorn cluster status`\n";
    return exit_code::check_failed;
  }
  if (context.is_json) return show_json(context, *all);
  if (!context.is_quiet)
    context.out << (items_at(*all, "groups").empty() ? "there is nothing to rebalance\n"
                                                     : shares_in_words(*all));
  return exit_code::ok;
}

exit_code drain_a_node(const command_context& context, const drain_order& given) {
  const auto name = name_of_node(context, given);
  if (!name) return context.fail(name.error());
  const auto path = drain_path_of(*name);
  const auto taken =
      http_order_ok(context.access, {"POST", given.closes_clients ? path + "?close=true" : path});
  if (!taken) return context.fail(taken.error());
  const auto is_over = [](const boost::json::value& now) {
    return part(now, "being_drained") != true ||
           number_at(now, "leads") == number_at(now, "leads_without_heir");
  };
  const auto now = last_answer_to(context, path, given.seconds, is_over);
  if (!now) return context.fail(now.error());
  const auto leads = number_at(*now, "leads");
  if (part(*now, "being_drained") != true) {
    context.err << "posthorn: " << printable(*name) << " was resumed or restarted in the meantime\n";
    return exit_code::check_failed;
  }
  if (!is_over(*now)) {
    context.err << "posthorn: " << printable(*name) << " still leads " << groups_in_words(leads) << " after "
                << given.seconds << " s, and the handover continues: see `posthorn cluster status`\n";
    return exit_code::check_failed;
  }
  if (leads != 0) {
    context.err << "posthorn: warning: " << printable(*name) << " keeps " << groups_in_words(leads)
                << " that no other node can lead: see `posthorn cluster status` before you stop it\n";
  }
  if (context.is_json) return show_json(context, *now);
  if (!context.is_quiet)
    context.out << printable(*name) << " is drained until it restarts or you run `posthorn cluster resume`\n";
  return exit_code::ok;
}

exit_code resume_a_node(const command_context& context, const drain_order& given) {
  const auto name = name_of_node(context, given);
  if (!name) return context.fail(name.error());
  return order(context, "DELETE", drain_path_of(*name), std::nullopt, *name + " is in service");
}

void add_cluster_care(CLI::App& group, command_context& context) {
  const auto [drain, draining] =
      add_verb(group, context, "drain", "Move leaders and new work off a node before a stop", drain_a_node);
  const auto [resume, resuming] =
      add_verb(group, context, "resume", "Put a drained node back into service", resume_a_node);
  for (const auto& [verb, given] : {std::pair{drain, draining}, std::pair{resume, resuming}})
    verb->add_option("NODE", given->node, "Node name (the node at --url)")->option_text(" ");
  drain->add_flag("--close-clients", draining->closes_clients,
                  "Also close its clients (320) and reject new ones");
  const auto [rebalance, spreading] =
      add_verb(group, context, "rebalance", "Rebalance leaders and replicas across the nodes now",
               rebalance_the_cluster);
  rebalance->add_flag("--reset", spreading->resets, "Also move replicas that were placed by hand");
  drain->add_option("--timeout", draining->seconds, "Time to wait for its leaders to move (60)")
      ->option_text("SECONDS")
      ->check(CLI::Range(1U, 86400U));
  rebalance->add_option("--timeout", spreading->seconds, "Time to wait for the moves to finish (600)")
      ->option_text("SECONDS")
      ->check(CLI::Range(1U, 86400U));
}

}  // namespace posthorn
