// posthorn topics: lists, creates, changes and deletes Kafka topics and their feeds.
#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "cli/commands/stats_table.hpp"
#include "cli/erasure.hpp"
#include "cli/verb.hpp"

#include <charconv>
#include <cstdint>
#include <string>
#include <vector>

namespace posthorn {
namespace {

namespace json = boost::json;

struct topic_options {
  std::string vhost, name;  // `vhost` is empty if the option is absent.
  std::int32_t partitions = 0, replicas = 0;
  std::vector<std::string> config, unset;
  std::string destination, from, type, dead_letter_exchange;

  [[nodiscard]] named_object topic() const { return {vhost.empty() ? "/" : vhost, name}; }
  [[nodiscard]] std::string vhost_in_path() const { return percent_encoded(topic().vhost); }
  [[nodiscard]] std::string path() const {
    return "/api/topics/" + vhost_in_path() + '/' + percent_encoded(name);
  }
  [[nodiscard]] std::string feeds_path() const {
    return "/api/bindings/" + vhost_in_path() + "/e/" + percent_encoded(name) + "/q/" +
           percent_encoded(destination);
  }
};

exit_code print_topics(const command_context& context, const topic_options& given) {
  return show_stats_list(context,
                         given.vhost.empty() ? "/api/topics" : "/api/topics/" + given.vhost_in_path(),
                         {{"VHOST", "vhost"},
                          {"NAME", "name"},
                          {"STATE", "state"},
                          {"PARTITIONS", "partition_count"},
                          {"RECORDS", "records"},
                          {"BYTES", "bytes"},
                          {"FEEDS", "feed_count"}},
                         "there are no topics");
}

exit_code print_topic(const command_context& context, const topic_options& given) {
  const auto topic = fetch_stats(context, {"GET", given.path()});
  if (!topic) return context.fail(topic.error());
  if (context.is_json) return show_json(context, *topic);
  print_stats(context, items_at(*topic, "partitions"),
              {{"PARTITION", "partition"},
               {"STATE", "state"},
               {"LEADER", "leader"},
               {"REPLICAS", "replicas"},
               {"START", "start_offset"},
               {"END", "end_offset"},
               {"BYTES", "bytes"},
               {"STABLE", "stable_offset"}});
  if (const auto& feeds = items_at(*topic, "feeds"); !feeds.empty()) {
    context.out << '\n';
    print_stats(context, feeds, {{"FEED TO", "destination"}, {"LAG", "lag"}, {"ARGUMENTS", "arguments"}});
  }
  std::string notes;
  if (const auto* const config = part(*topic, "config").if_object()) {
    for (const auto& setting : *config)
      notes += printable(std::string{setting.key()} + '=' + cell_of(setting.value())) + '\n';
  }
  for (const auto& partition : items_at(*topic, "partitions")) {
    if (const auto problem = text_at(partition, "problem"); !problem.empty())
      notes += printable(text_at(partition, "name") + ": " + problem) + '\n';
  }
  context.out << (notes.empty() ? "" : "\n") << notes;
  return exit_code::ok;
}

topic_setting_changes changed_settings(const topic_options& given) {
  topic_setting_changes out;
  for (const auto& name : given.unset) out[name] = std::nullopt;
  for (const auto& setting : given.config) {
    const auto at = setting.find('=');
    out[setting.substr(0, at)] = setting.substr(at + 1);
  }
  return out;
}

json::object topic_body(const topic_options& given) {
  json::object body, config;
  if (given.partitions != 0) body["partition_count"] = given.partitions;
  if (given.replicas != 0) body["replication_factor"] = given.replicas;
  for (const auto& [name, value] : changed_settings(given))
    config[name] = value ? json::value(json_of_text(*value)) : json::value(nullptr);
  if (!config.empty()) body["config"] = std::move(config);
  return body;
}

exit_code create_named_topic(const command_context& context, const topic_options& given) {
  return order(context, "PUT", given.path() + "?only=create", topic_body(given),
               "created the topic " + given.name);
}

exit_code alter_named_topic(const command_context& context, const topic_options& given) {
  const auto body = topic_body(given);
  if (body.empty()) {
    context.err << "posthorn: give --partitions, --config or --unset\n";
    return exit_code::wrong_usage;
  }
  const auto count = [&] {
    return loss_of_topic_settings(context.access, given.topic(), changed_settings(given));
  };
  if (const auto may = confirm_loss(context, count); !may) return context.fail(may.error());
  return order(context, "PUT", given.path() + "?only=change", body, "changed the topic " + given.name);
}

exit_code delete_named_topic(const command_context& context, const topic_options& given) {
  if (const auto may = confirm_loss(context, [&] { return loss_of_topic(context.access, given.topic()); });
      !may)
    return context.fail(may.error());
  return order(context, "DELETE", given.path(), std::nullopt, "deleted the topic " + given.name);
}

json::value feed_start_of(std::string_view text) {
  std::int64_t offset = 0;
  const auto [end, failure] = std::from_chars(text.begin(), text.end(), offset);
  return failure == std::errc{} && end == text.end() ? json::value(offset) : json::value(json_of_text(text));
}

// Both commands for feeds look the topic up first, because the routes for bindings accept any exchange.
exit_code add_topic_feed(const command_context& context, const topic_options& given) {
  if (const auto topic = fetch_stats(context, {"GET", given.path()}); !topic)
    return context.fail(topic.error());
  json::object arguments;
  if (!given.from.empty()) arguments["x-stream-offset"] = feed_start_of(given.from);
  if (!given.type.empty()) arguments["x-type"] = json_of_text(given.type);
  if (!given.dead_letter_exchange.empty())
    arguments["x-dead-letter-exchange"] = json_of_text(given.dead_letter_exchange);
  return order(context, "POST", given.feeds_path(),
               json::object{{"routing_key", ""}, {"arguments", arguments}},
               "the topic " + given.name + " feeds " + given.destination);
}

exit_code remove_topic_feeds(const command_context& context, const topic_options& given) {
  if (const auto topic = fetch_stats(context, {"GET", given.path()}); !topic)
    return context.fail(topic.error());
  const auto feeds = http_get_list(context.access, given.feeds_path());
  if (!feeds) return context.fail(feeds.error());
  if (feeds->empty())
    return context.fail(refused("the topic '" + given.name + "' has no feed to '" + given.destination + "'"));
  for (const auto& feed : *feeds) {
    const auto code =
        order(context, "DELETE", given.feeds_path() + '/' + percent_encoded(text_at(feed, "properties_key")),
              std::nullopt, "removed the feed from " + given.name + " to " + given.destination);
    if (code != exit_code::ok) return code;
  }
  return exit_code::ok;
}

void add_topic_settings(CLI::App& command, topic_options& given, const char* partitions_help) {
  command.add_option("--partitions", given.partitions, partitions_help)
      ->check(CLI::Range(1, 10'000))
      ->option_text("N");
  command.add_option("--config", given.config, "A setting, such as retention.ms=60000; repeatable")
      ->allow_extra_args(false)
      ->check([](const std::string& setting) -> std::string {
        return setting.find('=') == std::string::npos ? "expected KEY=VALUE" : "";
      })
      ->option_text("KEY=VALUE");
}

}  // namespace

void add_topics(CLI::App& app, command_context& context) {
  auto* const group = app.add_subcommand("topics", "Manage Kafka topics and their feeds");
  group->require_subcommand(1);
  for (const auto& [parent, name] :
       {std::pair{group, "list"}, std::pair{app.get_subcommand("list"), "topics"}}) {
    const auto [command, given] =
        add_verb(*parent, context, name, "List Kafka topics with their sizes", print_topics);
    command->add_option("--vhost", given->vhost, "Only this virtual host")->option_text("NAME");
  }
  const auto add = [&](const char* name, const char* help, decltype(&print_topic) run) {
    const auto verb = add_verb(*group, context, name, help, run);
    verb.first->add_option("TOPIC", verb.second->name, "Topic name")->required()->option_text(" ");
    verb.first->add_option("--vhost", verb.second->vhost, "The virtual host (/)")->option_text("NAME");
    return verb;
  };
  add("show", "Show partitions, feeds and settings", print_topic);
  const auto [create, created] = add("create", "Create a topic", create_named_topic);
  add_topic_settings(*create, *created, "Number of partitions (kafka.num_partitions)");
  create->add_option("--replication-factor", created->replicas, "Replicas of each partition, at most (3)")
      ->check(CLI::Range(1, INT16_MAX))
      ->option_text("N");
  const auto [alter, altered] = add("alter", "Add partitions, or change settings", alter_named_topic);
  add_topic_settings(*alter, *altered, "New number of partitions; it can only grow");
  alter->add_option("--unset", altered->unset, "Restore a setting's default; repeatable")
      ->allow_extra_args(false)
      ->option_text("KEY");
  add_yes_flag(*alter, context);
  add_yes_flag(*add("delete", "Delete a topic with its records; asks first", delete_named_topic).first,
               context);
  const auto [feed, fed] = add("add-feed", "Forward every record to a queue or to actors", add_topic_feed);
  feed->add_option("DESTINATION", fed->destination, "A queue, an actor, or KIND/ for the key's actor")
      ->required()
      ->option_text(" ");
  feed->add_option("--from", fed->from, "first, next, an offset, or an age such as 1h (next)")
      ->option_text("START");
  feed->add_option("--type", fed->type, "The message type that actors receive")->option_text("NAME");
  feed->add_option("--dead-letter-exchange", fed->dead_letter_exchange,
                   "Receives records whose key names no actor")
      ->option_text("NAME");
  const auto [remove, removed] =
      add("remove-feed", "Remove a feed, and forget its position", remove_topic_feeds);
  remove->add_option("DESTINATION", removed->destination, "As in add-feed")->required()->option_text(" ");
}

}  // namespace posthorn
