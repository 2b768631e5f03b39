// posthorn cluster: several nodes as one broker.
#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "cli/api_request.hpp"
#include "cli/cluster/cluster_join.hpp"
#include "cli/cluster/cluster_maintenance.hpp"
#include "cli/cluster/cluster_recover.hpp"
#include "cli/cluster/cluster_status.hpp"
#include "cli/cluster/local_cluster.hpp"
#include "cli/cluster/standby.hpp"
#include "cli/verb.hpp"

#include <boost/json/serialize.hpp>

#include <thread>

namespace posthorn {
namespace {

struct cluster_change {
  std::string address;
  bool is_forced = false;
  unsigned seconds = 60;
};

boost::json::value body_as_json(const http_answer& answer) { return parse_json(answer.body).value; }

// Waits until the node that has taken an order has started anew. Returns where its former store lies.
result<std::string> wait_for_change(const command_context& context, const result<http_answer>& taken,
                                    unsigned seconds) {
  if (!taken) return taken.error();
  const auto end = std::chrono::steady_clock::now() + std::chrono::seconds{seconds};
  for (;;) {
    // The node is unhealthy from before its answer until it has started anew.
    const auto state = http_get(context.access, "/healthz");
    if (state && state->status == 200) return text_at(body_as_json(*taken), "former_store");
    if (std::chrono::steady_clock::now() >= end) {
      return overloaded(
          "the node accepted the command, but is not ready after " + std::to_string(seconds) +
          " s: " + (state ? state->body.substr(0, state->body.find('\n')) : state.error().text));
    }
    std::this_thread::sleep_for(std::chrono::milliseconds{50});  // how often a node that starts is asked
  }
}

exit_code tell_change(const command_context& context, bool is_clustered, const std::string& words,
                      const std::string& former) {
  if (context.is_json)
    return show_json(context, boost::json::object{{"clustered", is_clustered}, {"former_store", former}});
  if (!context.is_quiet)
    context.out << printable(words) << "\nits former store is in " << printable(former) << '\n';
  return exit_code::ok;
}

// A node that is stopped has answered.
exit_code tell_later_join(const command_context& context, const std::string& address,
                          const boost::json::value& answer) {
  if (context.is_json) return show_json(context, answer);
  if (context.is_quiet) return exit_code::ok;
  if (part(answer, "member") == true) {
    context.out << "the node is already a member of that cluster\n";
  } else {
    context.out << "the node joins the cluster of " << printable(address) << " at start_app\n";
  }
  if (const auto former = text_at(answer, "former_store"); !former.empty())
    context.out << "its former store is in " << printable(former) << '\n';
  return exit_code::ok;
}

exit_code join_a_cluster(const command_context& context, const cluster_change& given) {
  boost::json::object body;
  body["node"] = given.address;
  const auto taken =
      http_order_ok(context.access, {"POST", "/api/cluster/join", boost::json::serialize(body)});
  if (taken && taken->status == 200) return tell_later_join(context, given.address, body_as_json(*taken));
  const auto former = wait_for_change(context, taken, given.seconds);
  if (!former) return context.fail(former.error());
  const auto now = http_get(context.access, "/api/cluster");
  if (!now) return context.fail(now.error());
  // A node that no longer knows the user has the cluster's users.
  if (now->status != 401 && items_at(body_as_json(*now), "nodes").size() < 2)
    return context.fail(refused("the node could not join, and runs as before: see its log for the reason"));
  return tell_change(
      context, true,
      "the node has joined the cluster of " + given.address + ", whose users apply from now on", *former);
}

exit_code leave_the_cluster(const command_context& context, const cluster_change& given) {
  const auto* const path = given.is_forced ? "/api/cluster/leave?force=true" : "/api/cluster/leave";
  const auto former = wait_for_change(context, http_order_ok(context.access, {"POST", path}), given.seconds);
  if (!former) return context.fail(former.error());
  return tell_change(context, false, "the node has left its cluster and runs standalone, with the same users",
                     *former);
}

struct lead_transfer {
  std::string vhost = "/", queue, to;
  std::int64_t group = 0;
};

exit_code transfer_a_lead(const command_context& context, const lead_transfer& given) {
  if (given.queue.empty() && given.group == 0) {
    context.err
        << "posthorn: name a queue, or a group with --group: posthorn cluster transfer QUEUE --to NODE\n";
    return exit_code::wrong_usage;
  }
  boost::json::object body{{"vhost", given.vhost}, {"to", given.to}};
  if (given.group != 0) {
    body["group"] = given.group;
  } else {
    body["queue"] = given.queue;
  }
  const auto what =
      given.group != 0 ? "group " + std::to_string(given.group) : given.queue + " and the rest of its group";
  return order(context, "POST", "/api/cluster/transfer", body, given.to + " leads " + what);
}

}  // namespace

exit_code join_cluster_at(const command_context& context, const std::string& address, unsigned seconds) {
  return join_a_cluster(context, {.address = address, .seconds = seconds});
}

void add_cluster(CLI::App& app, command_context& context) {
  auto* group = app.add_subcommand("cluster", "Inspect, join, leave and maintain a cluster");
  group->require_subcommand(1);
  group->fallthrough();
  add_cluster_status(*group, context);
  add_cluster_recover(*group, context);
  add_cluster_care(*group, context);

  const auto [transfer, lead] = add_verb(
      *group, context, "transfer", "Move the leader of a queue or actor to another node", transfer_a_lead);
  auto* const queue =
      transfer->add_option("QUEUE", lead->queue, "Queue or actor (KIND/ID); its whole group moves")
          ->option_text(" ");
  transfer->add_option("--to", lead->to, "New leader; must have a replica of the queue")
      ->required()
      ->option_text("NODE");
  transfer->add_option("--vhost", lead->vhost, "The virtual host (/)")->option_text("NAME");
  transfer->add_option("--group", lead->group, "A Raft group instead; see `cluster status`")
      ->option_text("ID")
      ->check(CLI::PositiveNumber)
      ->excludes(queue);

  const auto [join, joining] =
      add_verb(*group, context, "join", "Join an empty node to a cluster", join_a_cluster);
  join->add_option("HOST:PORT", joining->address, "The --cluster address of any member")
      ->required()
      ->option_text(" ");
  const auto [leave, leaving] =
      add_verb(*group, context, "leave", "Leave the cluster and run standalone", leave_the_cluster);
  leave->add_flag("--force", leaving->is_forced, "Leave even if durable queues are lost");
  for (const auto& [verb, given] : {std::pair{join, joining}, std::pair{leave, leaving}}) {
    verb->add_option("--wait", given->seconds, "Time to wait for the node to restart (60)")
        ->option_text("SECONDS")
        ->check(CLI::Range(1U, 86400U));
  }

  add_cluster_promote(*group, context);

  const auto [local, plan] = add_verb(*group, context, "start-local",
                                      "Run a test cluster on this machine until Ctrl+C", run_local_cluster);
  local->add_option("N", plan->count, "Number of nodes, up to 9 (3)")
      ->check(CLI::Range(1U, local_cluster_plan::count_max))
      ->option_text(" ");
  local->add_option("--data-dir", plan->directory, "Directory for their data (posthorn-cluster)")
      ->option_text("DIR");
  local->add_option("--port", plan->port, "First AMQP port (5701); HTTP ports are 10000 higher")
      ->option_text("PORT")
      ->check(CLI::Range(1024U, 45000U));
}

}  // namespace posthorn
