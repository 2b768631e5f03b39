// These commands look after members, replicas and leaders as those of rabbitmqctl, rabbitmq-queues and rabbitmq-upgrade do:
//
//   rabbitmq-upgrade await_online_quorum_plus_one; rabbitmq-upgrade drain
//   rabbitmq-queues grow rabbit@node4 all
#include "node/commands/answer_field.hpp"
#include "node/commands/familiar_nodes.hpp"
#include "node/commands/order.hpp"

#include <CLI/CLI.hpp>

#include <algorithm>

namespace posthorn {
namespace {

result<boost::json::array> members_now(const command_context& context) {
  const auto now = http_get_json(context.access, "/api/cluster");
  if (!now) return now.error();
  return items_at(*now, "nodes");
}

result<std::string> find_member(const command_context& context, const std::string& given) {
  const auto nodes = members_now(context);
  return nodes ? member_called(*nodes, given) : nodes.error();
}

exit_code forget_by_node_name(const command_context& context, const node_words& given) {
  if (given.is_offline) {
    return context.fail(
        refused("--offline is not needed, and cannot stand in for a majority: ask a member that runs"));
  }
  const auto name = find_member(context, given.node);
  if (!name) return context.fail(name.error());
  // A node that has just stopped is silent for a while before it counts as down.
  const auto is_decided = wait_for_node(given.seconds, [&]() -> result<void> {
    const auto nodes = members_now(context);
    const bool is_silent = nodes && std::any_of(nodes->begin(), nodes->end(), [&](const auto& node) {
                             return text_at(node, "name") == *name && part(node, "running") == true &&
                                    part(node, "answers") != true;
                           });
    return is_silent ? overloaded(*name + " does not answer, and does not count as down") : result<void>{};
  });
  if (!is_decided) return context.fail(is_decided.error());
  return order(context, "DELETE",
               "/api/cluster/nodes/" + percent_encoded(*name) + (given.is_forced ? "?force=true" : ""),
               std::nullopt, "the node " + *name + " is forgotten");
}

exit_code await_members(const command_context& context, const node_words& given) {
  std::string running;
  const auto enough = wait_for_node(given.seconds, [&]() -> result<void> {
    const auto nodes = members_now(context);
    if (!nodes) return nodes.error();
    const auto count = std::count_if(nodes->begin(), nodes->end(),
                                     [](const auto& node) { return part(node, "running") == true && part(node, "standby") != true; });
    running = std::to_string(count) + (count == 1 ? " node runs" : " nodes run");
    if (std::cmp_greater_equal(count, given.count)) return {};
    return overloaded(running + ", and not " + std::to_string(given.count));
  });
  return enough ? tell_outcome(context, running) : context.fail(enough.error());
}

exit_code await_spare_replica(const command_context& context, const node_words& given) {
  const auto name = check_asked_node(context, given);
  if (!name) return context.fail(name.error());
  const auto is_spare = wait_for_node(given.seconds, [&]() -> result<void> {
    const auto told = http_get_ok(context.access, "/api/health/checks/node-is-quorum-critical");
    return told ? result<void>{} : told.error();
  });
  return is_spare ? tell_outcome(context, *name + " may stop") : context.fail(is_spare.error());
}

exit_code transfer_by_node_name(const command_context& context, const node_words& given) {
  const auto name = find_member(context, given.node);
  if (!name) return context.fail(name.error());
  return order(context, "POST", "/api/cluster/transfer",
               boost::json::object{{"vhost", given.vhost}, {"queue", given.queue}, {"to", *name}},
               *name + " leads " + given.queue + " and the other queues of its group");
}

void take_node(CLI::App& command, node_words& given) {
  command.add_option("NODE", given.node, "Its name, or rabbit@HOST")->required()->option_text(" ");
}

void take_queue_and_node(CLI::App& command, node_words& given) {
  command.add_option("QUEUE", given.queue, "All queues of its group go with it")
      ->required()
      ->option_text(" ");
  take_node(command, given);
  command.add_option("--vhost", given.vhost, "The virtual host (/)")->option_text("NAME");
}

}  // namespace

void add_familiar_cluster(CLI::App& app, command_context& context) {
  const auto [forget, forgotten] = add_node_verb(
      app, context, "forget_cluster_node", "Take out a node that is gone for good", forget_by_node_name);
  take_node(*forget, *forgotten);
  forget->add_flag("--force", forgotten->is_forced, "Also if queues live on it: they are lost");
  forget->add_flag("--offline", forgotten->is_offline)->group("");

  const auto [await, awaited] =
      add_node_verb(app, context, "await_online_nodes", "Wait until so many members run", await_members);
  await->add_option("COUNT", awaited->count, "At least")->required()->option_text(" ");
  add_node_verb(app, context, "await_online_quorum_plus_one",
                "Wait until the cluster and every group have a majority without this node",
                await_spare_replica);

  const auto [transfer, lead] = add_node_verb(
      app, context, "transfer_leadership", "Let another node lead a replicated queue", transfer_by_node_name);
  take_queue_and_node(*transfer, *lead);
}

}  // namespace posthorn
