#include "cli/cluster/cluster_recover.hpp"

#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "base/readable_text.hpp"
#include "cli/api_request.hpp"
#include "cli/cluster/cluster_recover_directory.hpp"
#include "cli/cluster/recovery_note.hpp"
#include "cli/cluster/standby.hpp"
#include "cli/verb.hpp"
#include "mailbox/routing/topic_definition.hpp"

#include <boost/json/serialize.hpp>

#include <algorithm>

namespace posthorn {
namespace {

struct recovery_order {
  std::string vhost = "/", queue, from, directory;
  bool is_forced = false, is_for_actors = false;
};

result<boost::json::value> ask_about_recovery(const command_context& context, const http_order& asked) {
  const auto answer = http_order_ok(context.access, asked);
  if (!answer) return answer.error();
  return parse_json(answer->body).value;
}

exit_code show_recoveries(const command_context& context) {
  const auto now = ask_about_recovery(context, {"GET", "/api/cluster/recover"});
  if (!now) return context.fail(now.error());
  if (context.is_json) return show_json(context, *now);
  const auto &standing = items_at(*now, "standing"), &recovered = items_at(*now, "recovered");
  if (standing.empty()) {
    context.out << "no queue is unavailable\n";
  } else {
    context.out << "these queues are unavailable because they have no leader:\n";
    show_list(
        context, standing,
        {{"vhost", "vhost"}, {"queue", "queue"}, {"group", "group"}, {"can be recovered from", "survivors"}});
  }
  if (const auto& actors = items_at(*now, "actors"); !actors.empty()) {
    context.out << "these durable actors are unavailable (see --actors):\n";
    show_list(
        context, actors,
        {{"name", "name"}, {"kinds", "kinds"}, {"group", "group"}, {"can be recovered from", "survivors"}});
  }
  if (recovered.empty()) return exit_code::ok;
  context.out << "these queues are recovered, but other nodes may still have more of their messages:\n";
  return show_list(context, recovered, {{"vhost", "vhost"}, {"queue", "queue"}, {"waits for", "awaited"}});
}

// The queue could be recovered from that node, if only the cluster had a majority.
bool needs_new_cluster(const command_context& context, const recovery_order& given) {
  const auto now = ask_about_recovery(context, {"GET", "/api/cluster/recover"});
  if (!now || part(*now, "majority") != false) return false;
  const auto& standing = items_at(*now, given.is_for_actors ? "actors" : "standing");
  return std::any_of(standing.begin(), standing.end(), [&given](const auto& one) {
    const auto& survivors = items_at(one, "survivors");
    const auto& kinds = items_at(one, "kinds");
    const auto name = utf8_text(given.queue);
    const bool is_meant = given.is_for_actors
                              ? text_at(one, "name") == name ||
                                    std::count(kinds.begin(), kinds.end(), boost::json::value(name)) != 0
                              : text_at(one, "vhost") == given.vhost &&
                                    (text_at(one, "queue") == name || text_at(one, "topic") == name);
    return is_meant && std::count(survivors.begin(), survivors.end(), boost::json::value(given.from)) != 0;
  });
}

exit_code found_new_cluster(const command_context& context, const recovery_order& given) {
  const auto held = ask_about_recovery(context, {"GET", "/api/cluster/recover/held"});
  if (!held) return context.fail(held.error());
  if (text_at(*held, "node") != given.from) {
    return context.fail(refused("the node at --url is " + in_quotes(text_at(*held, "node")) +
                                ": the new cluster is formed from that node, so use the --url of " +
                                in_quotes(given.from)));
  }
  if (const auto code = promote_by_force(context); code != exit_code::ok) return code;
  if (const auto noted = recovery_note{text_at(*held, "cluster"), *held}.put(context.access); !noted)
    context.err << "posthorn: --from-dir will duplicate the messages that this node had: "
                << noted.error().text << '\n';
  if (!context.is_json && !context.is_quiet)
    context.out << "If you get a lost node's disk back, `posthorn cluster recover --from-dir DIR` imports "
                   "its remaining messages.\n";
  return exit_code::ok;
}

exit_code recover_actors(const command_context& context, const recovery_order& given) {
  boost::json::object body{{"actors", given.queue}};
  if (!given.from.empty()) body["node"] = given.from;
  const auto done =
      ask_about_recovery(context, {"POST", "/api/cluster/recover", boost::json::serialize(body)});
  if (!done) return context.fail(done.error());
  if (context.is_json) return show_json(context, *done);
  if (context.is_quiet) return exit_code::ok;
  context.out << "shards of " << printable(given.queue) << " that resume with what " << printable(given.from)
              << " had: " << items_at(*done, "recovered").size() << '\n';
  if (const auto left = items_at(*done, "left").size(); left != 0)
    context.out << "shards without a replica there: " << left << "; repeat this with another node\n";
  context.out << "a lost node that returns erases its replicas of the recovered shards\n";
  return exit_code::ok;
}

// Returns the partitions without a leader that the name means. A queue goes before a topic of the same name.
boost::json::array stalled_partitions(const boost::json::value& now, const std::string& vhost,
                                      std::string_view name) {
  boost::json::array out;
  for (const auto& one : items_at(now, "standing")) {
    if (text_at(one, "vhost") != vhost) continue;
    const bool is_named = text_at(one, "queue") == name;
    if (is_named) out.clear();
    if (is_named ? part(one, "topic").is_string() : text_at(one, "topic") == name)
      out.push_back(part(one, "queue"));
    if (is_named) break;
  }
  return out;
}

// The node may have replicas of only some, so a failure does not stop the others.
exit_code recover_partitions(const command_context& context, const recovery_order& given,
                             const boost::json::array& partitions) {
  auto code = exit_code::ok;
  boost::json::array recovered;
  for (const auto& name : partitions) {
    boost::json::object body{{"vhost", given.vhost}, {"queue", name}};
    if (!given.from.empty()) body["node"] = given.from;
    const auto done =
        ask_about_recovery(context, {"POST", "/api/cluster/recover", boost::json::serialize(body)});
    if (done) {
      recovered.push_back(name);
    } else {
      code = context.fail(done.error());
    }
  }
  if (context.is_json) {
    (void)show_json(context, boost::json::object{{"recovered", recovered}});
  } else if (!context.is_quiet && !recovered.empty()) {
    context.out << "partitions that resume with the records that " << printable(given.from)
                << " had: " << recovered.size() << " of " << partitions.size() << '\n';
    if (!given.queue.starts_with(kafka::groups_topic)) {
      context.out
          << "if a lost node returns with more records, they are kept in the queue PARTITION.recovered\n"
          << "consumer groups are recovered in the same way, under the name " << kafka::groups_topic << '\n';
    }
  }
  return code;
}

exit_code recover_a_queue(const command_context& context, const recovery_order& given) {
  if (!given.directory.empty()) return bring_in(context, given.directory, given.vhost, given.queue);
  if (given.queue.empty()) return show_recoveries(context);
  if (given.is_forced && needs_new_cluster(context, given)) return found_new_cluster(context, given);
  if (given.is_for_actors) return recover_actors(context, given);
  if (const auto now = ask_about_recovery(context, {"GET", "/api/cluster/recover"})) {
    if (const auto partitions = stalled_partitions(*now, given.vhost, given.queue); !partitions.empty())
      return recover_partitions(context, given, partitions);
  }
  boost::json::object body{{"vhost", given.vhost}, {"queue", given.queue}};
  if (!given.from.empty()) body["node"] = given.from;
  const auto done =
      ask_about_recovery(context, {"POST", "/api/cluster/recover", boost::json::serialize(body)});
  if (!done) return context.fail(done.error());
  if (context.is_json) return show_json(context, *done);
  if (context.is_quiet) return exit_code::ok;
  const auto queue = printable(given.queue), from = printable(given.from);
  if (part(*done, "messages").is_null()) {
    context.out << queue << " resumes as soon as " << from << " has copied its messages; see its log\n";
  } else {
    context.out << queue << " resumes with the " << number_at(*done, "messages") << " messages that " << from
                << " had\n";
  }
  context.out << "if a lost node returns with more messages, they are kept in " << queue << ".recovered\n";
  return exit_code::ok;
}

}  // namespace

void add_cluster_recover(CLI::App& group, command_context& context) {
  const auto [verb, given] = add_verb(group, context, "recover",
                                      "Recover a queue or actors from a surviving replica", recover_a_queue);
  auto* const queue =
      verb->add_option("QUEUE", given->queue, "If omitted, list all that has no leader")->option_text(" ");
  auto* const from = verb->add_option("--from", given->from, "The node whose replica to use")
                         ->option_text("NODE")
                         ->needs(queue);
  verb->add_flag("--actors", given->is_for_actors, "QUEUE is a kind of actors or a service")->needs(queue);
  verb->add_flag("--force", given->is_forced, "Without a majority: form a new cluster on that node")
      ->needs(from);
  verb->add_option("--from-dir", given->directory, "Import messages from a former member's data directory")
      ->option_text("DIR")
      ->excludes(from);
  verb->add_option("--vhost", given->vhost, "The virtual host (/)")->option_text("NAME");
}

}  // namespace posthorn
