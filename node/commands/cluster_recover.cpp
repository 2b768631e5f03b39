#include "node/commands/cluster_recover.hpp"

#include "node/commands/answer_field.hpp"
#include "node/commands/cluster_bring_in.hpp"
#include "node/commands/order.hpp"
#include "node/commands/verb.hpp"

#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>

namespace posthorn {
namespace {

struct recovery_order {
  std::string vhost = "/", queue, from, directory;
};

result<boost::json::value> ask_about_recovery(const command_context& context, const http_order& asked) {
  const auto answer = http_order_ok(context.access, asked);
  if (!answer) return answer.error();
  boost::system::error_code ignored;
  return boost::json::parse(answer->body, ignored);
}

exit_code show_recoveries(const command_context& context) {
  const auto now = ask_about_recovery(context, {"GET", "/api/cluster/recover"});
  if (!now) return context.fail(now.error());
  if (context.is_json) return show_json(context, *now);
  const auto &standing = items_at(*now, "standing"), &recovered = items_at(*now, "recovered");
  if (standing.empty()) {
    context.out << "no queue lacks the majority of its replicas\n";
  } else {
    context.out << "these queues stand still, because the majority of their replicas is away:\n";
    show_list(
        context, standing,
        {{"vhost", "vhost"}, {"queue", "queue"}, {"group", "group"}, {"can be recovered from", "survivors"}});
  }
  if (recovered.empty()) return exit_code::ok;
  context.out << "these are recovered, and nodes may still have more of their messages:\n";
  return show_list(context, recovered, {{"vhost", "vhost"}, {"queue", "queue"}, {"waits for", "awaited"}});
}

exit_code recover_a_queue(const command_context& context, const recovery_order& given) {
  if (!given.directory.empty()) return bring_in(context, given.directory, given.vhost, given.queue);
  if (given.queue.empty()) return show_recoveries(context);
  boost::json::object body{{"vhost", given.vhost}, {"queue", given.queue}};
  if (!given.from.empty()) body["node"] = given.from;
  const auto done =
      ask_about_recovery(context, {"POST", "/api/cluster/recover", boost::json::serialize(body)});
  if (!done) return context.fail(done.error());
  if (context.is_json) return show_json(context, *done);
  if (context.is_quiet) return exit_code::ok;
  const auto queue = printable(given.queue), from = printable(given.from);
  if (part(*done, "messages").is_null()) {
    context.out << queue << " goes on as soon as " << from << " has copied its messages; its log says when\n";
  } else {
    context.out << queue << " goes on with the " << number_at(*done, "messages") << " messages that " << from
                << " had\n";
  }
  context.out << "if a lost node comes back with more, they are kept in " << queue << ".recovered\n";
  return exit_code::ok;
}

}  // namespace

void add_cluster_recover(CLI::App& group, command_context& context) {
  const auto [verb, given] =
      add_verb(group, context, "recover", "Let a queue go on from one replica, when the others are gone",
               recover_a_queue);
  auto* const queue = verb->add_option("QUEUE", given->queue, "Without one, it lists those that stand still")
                          ->option_text(" ");
  auto* const from = verb->add_option("--from", given->from, "The node whose replica counts")
                         ->option_text("NODE")
                         ->needs(queue);
  verb->add_option("--from-dir", given->directory, "Brings in what a former member's data directory has")
      ->option_text("DIR")
      ->excludes(from);
  verb->add_option("--vhost", given->vhost, "The virtual host (/)")->option_text("NAME");
}

}  // namespace posthorn
