// posthorn consumer-groups: shows the members and lag of Kafka consumer groups, and resets their offsets.
#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "cli/commands/stats_table.hpp"
#include "cli/erasure.hpp"
#include "cli/terminal/human_time.hpp"
#include "cli/verb.hpp"

#include <algorithm>
#include <cstdint>
#include <string>

namespace posthorn {
namespace {

struct consumer_group_options {
  std::string vhost, name, topic, time;  // Each is empty if its option is absent.
  std::int64_t partition = -1, offset = -1;
  bool to_earliest = false, to_latest = false, is_plan = false;

  [[nodiscard]] std::string path() const {
    return "/api/consumer-groups/" + percent_encoded(vhost.empty() ? "/" : vhost) + '/' +
           percent_encoded(name);
  }
};

exit_code print_consumer_groups(const command_context& context, const consumer_group_options& given) {
  return show_stats_list(
      context, "/api/consumer-groups" + (given.vhost.empty() ? "" : '/' + percent_encoded(given.vhost)),
      {{"VHOST", "vhost"},
       {"NAME", "name"},
       {"STATE", "state"},
       {"MEMBERS", "member_count"},
       {"LAG", "lag"},
       {"BEHIND", "lag_ms"}},
      "there are no consumer groups");
}

exit_code print_consumer_group(const command_context& context, const consumer_group_options& given) {
  const auto group = fetch_stats(context, {"GET", given.path()});
  if (!group) return context.fail(group.error());
  if (context.is_json) return show_json(context, *group);
  context.out << printable(given.name + ": " + text_at(*group, "state") + ", coordinated by " +
                           text_at(*group, "node"))
              << "\n\n";
  print_stats(context, items_at(*group, "partitions"),
              {{"TOPIC", "topic"},
               {"PARTITION", "partition"},
               {"COMMITTED", "committed_offset"},
               {"END", "end_offset"},
               {"LAG", "lag"},
               {"BEHIND", "lag_ms"},
               {"MEMBER", "member"}});
  if (const auto& members = items_at(*group, "members"); !members.empty()) {
    context.out << '\n';
    print_stats(context, members,
                {{"MEMBER", "id"}, {"CLIENT", "client_id"}, {"HOST", "host"}, {"INSTANCE", "instance_id"}});
  }
  return exit_code::ok;
}

result<boost::json::object> offset_reset_body(const consumer_group_options& given) {
  boost::json::object body;
  if (given.to_earliest || given.to_latest) body["to"] = given.to_earliest ? "earliest" : "latest";
  if (given.offset >= 0) body["offset"] = given.offset;
  if (!given.time.empty()) {
    const auto time = past_time_from(given.time);
    if (!time)
      return refused("--to-time must be a duration such as 10min, or a time such as '2026-01-31 12:00:00'");
    body["time"] = std::max<std::int64_t>(0, *time);
  }
  if (body.size() != 1 || (given.to_earliest && given.to_latest))
    return refused("give exactly one of --to-earliest, --to-latest, --to-offset and --to-time");
  if (!given.topic.empty()) body["topic"] = json_of_text(given.topic);
  if (given.partition >= 0) body["partition"] = given.partition;
  return body;
}

exit_code reset_named_group(const command_context& context, const consumer_group_options& given) {
  const auto body = offset_reset_body(given);
  if (!body) {
    context.err << "posthorn: " << body.error().text << '\n';
    return exit_code::wrong_usage;
  }
  const auto done = fetch_stats(
      context, {"POST", given.path() + "/reset-offsets" + (given.is_plan ? "?plan" : ""), json_text(*body)});
  if (!done) return context.fail(done.error());
  if (context.is_json) return show_json(context, *done);
  if (context.is_quiet && !given.is_plan) return exit_code::ok;
  print_stats(context, items_at(*done, "partitions"),
              {{"TOPIC", "topic"},
               {"PARTITION", "partition"},
               {"OLD OFFSET", "previous_offset"},
               {"NEW OFFSET", "committed_offset"},
               {"LAG", "lag"}});
  if (given.is_plan) context.out << "this is a plan: nothing was changed\n";
  return exit_code::ok;
}

exit_code delete_named_group(const command_context& context, const consumer_group_options& given) {
  const named_object group{given.vhost.empty() ? "/" : given.vhost, given.name};
  if (const auto may = confirm_loss(context, [&] { return loss_of_consumer_group(context.access, group); });
      !may)
    return context.fail(may.error());
  return order(context, "DELETE", given.path(), std::nullopt, "deleted the consumer group " + given.name);
}

}  // namespace

void add_consumer_groups(CLI::App& app, command_context& context) {
  auto* const group =
      app.add_subcommand("consumer-groups", "Show Kafka consumer groups, and reset their offsets");
  group->require_subcommand(1);
  for (const auto& [parent, name] :
       {std::pair{group, "list"}, std::pair{app.get_subcommand("list"), "consumer-groups"}}) {
    const auto [command, given] =
        add_verb(*parent, context, name, "List Kafka consumer groups with their lag", print_consumer_groups);
    command->add_option("--vhost", given->vhost, "Only this virtual host")->option_text("NAME");
  }
  const auto add = [&](const char* name, const char* help, decltype(&print_consumer_group) run) {
    const auto verb = add_verb(*group, context, name, help, run);
    verb.first->add_option("GROUP", verb.second->name, "Group id")->required()->option_text(" ");
    verb.first->add_option("--vhost", verb.second->vhost, "The virtual host (/)")->option_text("NAME");
    return verb;
  };
  add("show", "Show members, and the lag of each partition", print_consumer_group);
  const auto [reset, given] =
      add("reset-offsets", "Set the offsets of a group without members", reset_named_group);
  reset->add_flag("--to-earliest", given->to_earliest, "Read all retained records again");
  reset->add_flag("--to-latest", given->to_latest, "Skip all records");
  reset->add_option("--to-offset", given->offset, "This offset, or the nearest one in the log")
      ->check(CLI::Range(std::int64_t{0}, std::int64_t{INT64_MAX}))
      ->option_text("N");
  reset->add_option("--to-time", given->time, "10min, or '2026-01-31 12:00:00'")->option_text("TIME");
  auto* const topic = reset->add_option("--topic", given->topic, "This topic (all with committed offsets)")
                          ->option_text("NAME");
  reset->add_option("--partition", given->partition, "Only this partition of the topic")
      ->check(CLI::Range(0, INT32_MAX))
      ->needs(topic)
      ->option_text("N");
  reset->add_flag("--plan", given->is_plan, "Show the new offsets, and change nothing");
  add_yes_flag(*add("delete", "Delete a group without members, and its offsets", delete_named_group).first,
               context);
}

}  // namespace posthorn
