// These commands look after members, replicas and leaders as those of rabbitmqctl, rabbitmq-queues and rabbitmq-upgrade do:
//
//   rabbitmq-upgrade await_online_quorum_plus_one; rabbitmq-upgrade drain
//   rabbitmq-queues grow rabbit@node4 all
#include "base/answer_field.hpp"
#include "cli/api_request.hpp"
#include "cli/cluster/cluster_maintenance.hpp"
#include "cli/rabbitmq/rabbitmqctl_nodes.hpp"

#include <CLI/CLI.hpp>
#include <boost/json/serialize.hpp>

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
        refused("--offline is not supported: run the command on a running member, or see `posthorn cluster "
                "recover --help` if the majority is permanently lost"));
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
    return is_silent ? overloaded(*name + " does not respond, but is not yet considered down")
                     : result<void>{};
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
    const auto count = std::count_if(nodes->begin(), nodes->end(), [](const auto& node) {
      return part(node, "running") == true && part(node, "standby") != true;
    });
    running = std::to_string(count) + (count == 1 ? " node is running" : " nodes are running");
    if (std::cmp_greater_equal(count, given.count)) return {};
    return overloaded(running + ", expected " + std::to_string(given.count));
  });
  return enough ? tell_outcome(context, running) : context.fail(enough.error());
}

exit_code await_spare_replica(const command_context& context, const node_words& given) {
  const auto name = check_asked_node(context);
  if (!name) return context.fail(name.error());
  const auto is_spare = wait_for_node(given.seconds, [&]() -> result<void> {
    const auto told = http_get_ok(context.access, "/api/health/checks/node-is-quorum-critical");
    return told ? result<void>{} : told.error();
  });
  return is_spare ? tell_outcome(context, *name + " can be stopped safely") : context.fail(is_spare.error());
}

exit_code transfer_by_node_name(const command_context& context, const node_words& given) {
  const auto name = find_member(context, given.node);
  if (!name) return context.fail(name.error());
  return order(context, "POST", "/api/cluster/transfer",
               boost::json::object{{"vhost", given.vhost}, {"queue", given.queue}, {"to", *name}},
               *name + " leads " + given.queue + " and the other queues of its group");
}

std::string share_in_words(const boost::json::value& cluster, const std::string& name) {
  std::size_t count = 0;
  for (const auto& group : items_at(cluster, "groups")) {
    for (const auto& one : items_at(group, "replicas")) count += text_at(one, "node") == name ? 1U : 0U;
  }
  return name + " has replicas of " + std::to_string(count) + " of the " +
         std::to_string(items_at(cluster, "groups").size()) + " groups";
}

// Counts the groups whose replica on this node an operator has asked for or given up, and that are not there yet.
std::size_t count_open_moves(const boost::json::value& cluster, const std::string& name) {
  const auto& groups = items_at(cluster, "groups");
  return static_cast<std::size_t>(std::count_if(groups.begin(), groups.end(), [&name](const auto& group) {
    const auto &chosen = items_at(group, "chosen"), &replicas = items_at(group, "replicas");
    const auto own = std::find_if(replicas.begin(), replicas.end(),
                                  [&name](const auto& one) { return text_at(one, "node") == name; });
    if (std::any_of(chosen.begin(), chosen.end(), [&name](const auto& one) { return cell_of(one) == name; }))
      return own == replicas.end() || part(*own, "votes") != true;
    return !chosen.empty() && own != replicas.end();
  }));
}

// A script stops the node right behind a `shrink`, so the command returns only when the replicas have moved.
exit_code move_replicas(const command_context& context, const node_words& given, bool adds) {
  const auto name = find_member(context, given.node);
  if (!name) return context.fail(name.error());
  http_order wanted{adds ? "POST" : "DELETE", "/api/queues/quorum/"};
  boost::json::object body;
  if (given.queue.empty()) {
    wanted.path += "replicas/on/" + percent_encoded(*name) + (adds ? "/grow" : "/shrink");
    body = {{"strategy", given.choice.empty() ? "all" : given.choice},
            {"vhost_pattern", given.vhost_pattern},
            {"queue_pattern", given.queue_pattern}};
  } else {
    wanted.path += percent_encoded(given.vhost) + '/' + percent_encoded(given.queue) +
                   (adds ? "/replicas/add" : "/replicas/delete");
    body["node"] = *name;
  }
  wanted.body = boost::json::serialize(body);
  const auto taken = http_order_ok(context.access, wanted);
  if (!taken) return context.fail(taken.error());
  if (!taken->warnings.empty()) context.err << "posthorn: warning: " << printable(taken->warnings) << '\n';
  std::string share;
  const auto moved = wait_for_node(given.seconds, [&]() -> result<void> {
    const auto now = http_get_json(context.access, "/api/cluster");
    if (!now) return now.error();
    share = share_in_words(*now, *name);
    const auto open = count_open_moves(*now, *name);
    if (open == 0) return {};
    return overloaded("replicas of " + std::to_string(open) + " groups are still moving: see cluster_status");
  });
  return moved ? tell_outcome(context, share) : context.fail(moved.error());
}

exit_code add_replicas_on(const command_context& context, const node_words& given) {
  return move_replicas(context, given, /*adds=*/true);
}

exit_code take_replicas_from(const command_context& context, const node_words& given) {
  return move_replicas(context, given, /*adds=*/false);
}

exit_code rebalance_any_type(const command_context& context, const node_words& given) {
  if (given.vhost_pattern != ".*" || given.queue_pattern != ".*")
    context.err << "posthorn: warning: the patterns are ignored: queues share groups, and all groups are "
                   "rebalanced\n";
  return rebalance_the_cluster(context, {.seconds = given.seconds});
}

// Any member passes these on, so `-n` may name another than the one at --url.
exit_code change_service(const command_context& context, const node_words& given, bool drains) {
  auto name = check_asked_node(context);
  if (!name && !context.named_node.empty()) name = find_member(context, context.named_node);
  if (!name) return context.fail(name.error());
  const drain_order wanted{.node = *name, .closes_clients = true, .seconds = given.seconds};
  return drains ? drain_a_node(context, wanted) : resume_a_node(context, wanted);
}

void take_node(CLI::App& command, node_words& given) {
  command.add_option("NODE", given.node, "Node name, or rabbit@HOST")->required()->option_text(" ");
}

void take_queue_and_node(CLI::App& command, node_words& given) {
  command.add_option("QUEUE", given.queue, "Also affects the other queues in its Raft group")
      ->check(
          CLI::Validator{[](const std::string& name) { return name.empty() ? "the name is empty" : ""; }, ""})
      ->required()
      ->option_text(" ");
  take_node(command, given);
  command.add_option("--vhost", given.vhost, "The virtual host (/)")->option_text("NAME");
}

void take_patterns(CLI::App& command, node_words& given) {
  command.add_option("--vhost-pattern", given.vhost_pattern, "Only these virtual hosts")
      ->option_text("REGEX");
  command.add_option("--queue-pattern", given.queue_pattern, "Only the groups of these queues")
      ->option_text("REGEX");
}

void add_replica_verbs(CLI::App& app, command_context& context) {
  const auto [grow, grown] =
      add_node_verb(app, context, "grow", "Add replicas of replicated queues to a node", add_replicas_on);
  take_node(*grow, *grown);
  grow->add_option("WHICH", grown->choice, "all, or even: queues with an even replica count")
      ->required()
      ->check(CLI::IsMember({"all", "even"}))
      ->option_text(" ");
  const auto [shrink, shrunk] =
      add_node_verb(app, context, "shrink", "Remove all replicas from a node", take_replicas_from);
  take_node(*shrink, *shrunk);
  for (const auto& [command, given] : {std::pair{grow, grown}, std::pair{shrink, shrunk}}) {
    take_patterns(*command, *given);
    command->add_flag("--errors-only")->group("");  // No queue is listed anyway.
  }
  const auto [add, added] =
      add_node_verb(app, context, "add_member", "Add a replica of a queue to a node", add_replicas_on);
  take_queue_and_node(*add->alias("add_replica"), *added);
  for (auto* const command : {grow, add})
    command->add_option("--membership")->check(CLI::IsMember({"voter", "promotable"}))->group("");
  const auto [remove, removed] = add_node_verb(app, context, "delete_member",
                                               "Remove a queue's replica from a node", take_replicas_from);
  take_queue_and_node(*remove->alias("delete_replica"), *removed);

  const auto [rebalance, spread] = add_node_verb(
      app, context, "rebalance", "Rebalance leaders and replicas across the nodes", rebalance_any_type);
  rebalance->add_option("TYPE", spread->choice, "all, quorum, classic or stream; each rebalances all")
      ->check(CLI::IsMember({"all", "quorum", "classic", "stream", "queues"}))  // rabbitmqadmin says the last
      ->option_text(" ");
  take_patterns(*rebalance, *spread);
  add_node_verb(app, context, "post_upgrade", "Rebalance leaders and replicas across the nodes",
                rebalance_any_type);
}

}  // namespace

void add_rabbitmqctl_cluster(CLI::App& app, command_context& context) {
  const auto [forget, forgotten] =
      add_node_verb(app, context, "forget_cluster_node", "Remove a permanently lost node from the cluster",
                    forget_by_node_name);
  take_node(*forget, *forgotten);
  forget->add_flag("--force", forgotten->is_forced, "Even if it has queues, which are then lost");
  forget->add_flag("--offline", forgotten->is_offline)->group("");

  const auto [await, awaited] =
      add_node_verb(app, context, "await_online_nodes", "Wait until COUNT nodes are running", await_members);
  await->add_option("COUNT", awaited->count, "Minimum number of running nodes")->required()->option_text(" ");
  add_node_verb(app, context, "await_online_quorum_plus_one",
                "Wait until the cluster and every group have a majority without this node",
                await_spare_replica)
      .first->alias("await_online_synchronized_mirror");

  const auto [transfer, lead] =
      add_node_verb(app, context, "transfer_leadership", "Move a replicated queue's leader to another node",
                    transfer_by_node_name);
  take_queue_and_node(*transfer, *lead);

  add_replica_verbs(app, context);
  add_node_verb(app, context, "drain", "Close a node's clients and move its leaders away",
                [](const command_context& c, const node_words& g) { return change_service(c, g, true); });
  add_node_verb(app, context, "revive", "Put a drained node back into service",
                [](const command_context& c, const node_words& g) { return change_service(c, g, false); });
}

}  // namespace posthorn
