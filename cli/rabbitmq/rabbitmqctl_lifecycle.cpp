// These commands stop, empty and start a node whose program stays, as those of rabbitmqctl do:
//
//   rabbitmqctl stop_app; rabbitmqctl reset; rabbitmqctl join_cluster rabbit@node1; rabbitmqctl start_app
#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "cli/api_request.hpp"
#include "cli/cluster/cluster_join.hpp"
#include "cli/rabbitmq/rabbitmqctl_nodes.hpp"

#include <CLI/CLI.hpp>

namespace posthorn {
namespace {

result<boost::json::value> order_the_app(const command_context& context, const std::string& verb,
                                         const node_words& given) {
  const auto answer =
      http_order_ok(context.access, {"POST", "/api/app/" + verb}, std::chrono::seconds{given.seconds});
  if (!answer) return answer.error();
  return parse_json(answer->body).value;
}

result<void> check_serving(const command_context& context) {
  const auto state = http_get_ok(context.access, "/healthz");
  return state ? result<void>{} : state.error();
}

exit_code stop_the_app(const command_context& context, const node_words& given) {
  const auto name = check_asked_node(context);
  if (!name) return context.fail(name.error());
  if (const auto taken = order_the_app(context, "stop", given); !taken) return context.fail(taken.error());
  const auto stopped = wait_for_node(given.seconds, [&]() -> result<void> {
    const auto app = http_get_json(context.access, "/api/app");
    if (!app) return app.error();
    return part(*app, "running") == false ? result<void>{} : overloaded("the node is still running");
  });
  if (!stopped) return context.fail(stopped.error());
  return tell_outcome(context, *name + " is stopped: only its management port is open until start_app");
}

// The node is healthy, and was to join the cluster at this address.
exit_code tell_admission(const command_context& context, const std::string& name, const std::string& joins) {
  const auto now = http_get(context.access, "/api/cluster");
  if (!now) return context.fail(now.error());
  if (now->status == 401) {
    return tell_outcome(context, name + " is running with different users: run cluster_status as one of " +
                                     "them to see whether it has joined " + joins);
  }
  if (items_at(parse_json(now->body).value, "nodes").size() < 2)
    return context.fail(
        refused(name + " could not join " + joins + ", and runs standalone: see its log for the reason"));
  return tell_outcome(context, name + " runs, and has joined the cluster of " + joins);
}

exit_code start_the_app(const command_context& context, const node_words& given) {
  const auto name = check_asked_node(context);
  if (!name) return context.fail(name.error());
  const auto taken = order_the_app(context, "start", given);
  if (!taken) return context.fail(taken.error());
  if (const auto ready = wait_for_node(given.seconds, [&] { return check_serving(context); }); !ready)
    return context.fail(ready.error());
  const auto joins = text_at(*taken, "joins");
  return joins.empty() ? tell_outcome(context, *name + " runs") : tell_admission(context, *name, joins);
}

exit_code empty_the_node(const command_context& context, const node_words& given, const std::string& verb) {
  const auto name = check_asked_node(context);
  if (!name) return context.fail(name.error());
  const auto done = order_the_app(context, verb, given);
  if (!done) return context.fail(done.error());
  if (const auto lost = text_at(*done, "lost"); !lost.empty())
    context.err << "posthorn: warning: only the former store has " << printable(lost) << '\n';
  if (part(*done, "still_listed") == true) {
    context.err << "posthorn: warning: its cluster was not notified: on a member, run `forget_cluster_node "
                << printable(*name) << "`, unless the node joins again\n";
  }
  if (context.is_json) return show_json(context, *done);
  const auto former = text_at(*done, "former_store");
  return tell_outcome(context,
                      *name + " is empty" + (former.empty() ? "" : "; its former store is in " + former));
}

// Scripts that run at each start of a container join again and again.
bool is_fellow_member(const command_context& context, const std::string& own, const std::string& other) {
  const auto now = http_get_json(context.access, "/api/cluster");
  if (!now) return false;
  const auto found = member_called(items_at(*now, "nodes"), other);
  return found && *found != own;
}

exit_code join_by_node_name(const command_context& context, const node_words& given) {
  const auto name = check_asked_node(context);
  if (!name) return context.fail(name.error());
  if (given.is_ram)
    context.err << "posthorn: warning: --ram is ignored: every node stores its data on disk\n";
  if (is_fellow_member(context, *name, given.node))
    return tell_outcome(context, "the node is already a member of that cluster");
  return join_cluster_at(context, cluster_address_of(given.node), given.seconds);
}

}  // namespace

void add_rabbitmqctl_lifecycle(CLI::App& app, command_context& context) {
  add_node_verb(app, context, "stop_app", "Stop the node; keep its process and management port",
                stop_the_app);
  add_node_verb(app, context, "start_app", "Start a node that stop_app has stopped", start_the_app);
  add_node_verb(app, context, "reset", "Leave the cluster and set the stopped node's store aside",
                [](const command_context& c, const node_words& g) { return empty_the_node(c, g, "reset"); });
  add_node_verb(
      app, context, "force_reset", "Set a stopped node's store aside without notifying the cluster",
      [](const command_context& c, const node_words& g) { return empty_the_node(c, g, "reset?force=true"); });
  const auto [join, joining] =
      add_node_verb(app, context, "join_cluster", "Join an empty node to a cluster", join_by_node_name);
  join->add_option("NODE", joining->node, "rabbit@HOST for HOST:25672, or HOST:PORT")
      ->required()
      ->option_text(" ");
  join->add_flag("--ram", joining->is_ram, "Ignored, with a warning")
      ->excludes(join->add_flag("--disc,--disk")->description("The default: every node is a disk node"));
}

}  // namespace posthorn
