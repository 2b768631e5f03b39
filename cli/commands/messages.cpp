// posthorn messages: shows what is in a queue, without taking it. moves.cpp has the commands that take messages out.
#include "base/answer_field.hpp"
#include "cli/api_request.hpp"
#include "cli/command.hpp"
#include "cli/commands/activity_names.hpp"
#include "cli/commands/moves.hpp"
#include "cli/terminal/terminal.hpp"
#include "cli/terminal/text_table.hpp"

#include <CLI/CLI.hpp>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

namespace posthorn {
namespace {

namespace json = boost::json;

struct messages_options {
  std::string vhost = "/", queue, filter;
  std::uint64_t from = 0;
  std::optional<std::uint64_t> count;
};

std::string path_of(const messages_options& o, const char* what) {
  return "/api/queues/" + percent_encoded(o.vhost) + '/' + percent_encoded(o.queue) + '/' + what;
}

std::string body_of(const json::value& message) {
  const auto& payload = part(message, "payload");
  return payload.is_string() ? text_at(message, "payload") : json::serialize(payload);
}

// The node searches for a moment at a time, and says from where to go on.
result<json::array> messages_asked_for(const command_context& context, const messages_options& o) {
  const auto count = o.count.value_or(50);
  json::array found;
  const auto path_from = [&](std::uint64_t from) {
    return path_of(o, "messages") + "?from=" + std::to_string(from) +
           "&count=" + std::to_string(count - found.size());
  };
  if (o.filter.empty()) return http_get_list(context.access, path_from(o.from));
  for (auto from = o.from;;) {
    const auto some = http_get_json(context.access, path_from(from) + "&filter=" + percent_encoded(o.filter));
    if (!some) return some.error();
    if (const auto* more = part(*some, "messages").if_array())
      found.insert(found.end(), more->begin(), more->end());
    from = number_at(*some, "next");
    if (from == 0 || found.size() >= count) return found;
  }
}

exit_code list_messages(const command_context& context, const messages_options& o) {
  const auto answer = messages_asked_for(context, o);
  if (!answer) return context.fail(answer.error());
  if (context.is_json) {
    context.out << json::serialize(*answer) << '\n';
    return exit_code::ok;
  }
  activity_names names{context};
  for (const auto& m : *answer) {
    const auto type = text_at(m, part(m, "type_name").is_string() ? "type_name" : "type");
    const auto state = text_at(m, "state");
    context.out << number_at(m, "place") << "  " << with_thousands(number_at(m, "payload_bytes"))
                << " bytes to '" << printable(text_at(m, "exchange")) << "' with the key '"
                << printable(text_at(m, "routing_key")) << '\''
                << (type.empty() ? "" : ", type " + printable(type)) << (state == "ready" ? "" : ", " + state)
                << '\n';
    if (const auto& death = part(m, "death"); death.is_object()) {
      const auto text = text_at(death, "text");
      context.out << "  died in " << printable(names.label(text_at(death, "queue"))) << ": "
                  << printable(text_at(death, "reason")) << (text.empty() ? "" : ": " + printable(text))
                  << '\n';
    }
    context.out << "  " << printable(body_of(m)) << '\n';
  }
  if (answer->empty())
    context.out << (o.filter.empty() ? "no messages at or after this position\n" : "no message matches\n");
  return exit_code::ok;
}

exit_code print_message_body(const command_context& context, const messages_options& o) {
  const auto path = "/api/messages/" + percent_encoded(o.vhost) + '/' + percent_encoded(o.queue) + '/' +
                    std::to_string(o.from);
  const auto answer = http_get_ok(context.access, context.is_json ? path : path + "/body");
  if (!answer) return context.fail(answer.error());
  // A terminal would obey what a stranger wrote into a body.
  context.out << (context.is_json               ? *answer + '\n'
                  : context.screen.columns != 0 ? printable(*answer) + '\n'
                                                : *answer);
  return exit_code::ok;
}

exit_code list_reasons(const command_context& context, const messages_options& o) {
  const auto answer = http_get_json(context.access, path_of(o, "reasons"));
  if (!answer) return context.fail(answer.error());
  if (part(*answer, "complete") != true)
    context.err << "the first " << with_thousands(number_at(*answer, "read")) << " messages were counted\n";
  const auto* groups = part(*answer, "groups").if_array();
  return show_list(context, groups != nullptr ? *groups : json::array{},
                   {{"MESSAGES", "count"}, {"FILTER", "filter"}, {"WHY", "text"}});
}

}  // namespace

void add_messages(CLI::App& app, command_context& context) {
  auto* group = app.add_subcommand("messages", "Browse a queue; resend, move or park messages");
  group->require_subcommand(1);
  group->fallthrough();
  const auto add = [&](const char* name, const char* help, auto run) {
    auto* command = group->add_subcommand(name, help);
    const auto o = std::make_shared<messages_options>();
    command->add_option("QUEUE", o->queue, "Queue or durable actor name")->required()->option_text(" ");
    command->add_option("--vhost", o->vhost, "The virtual host (/)")->option_text("VHOST");
    command->callback(
        [&context, o, run] { context.action = [&context, o, run] { return run(context, *o); }; });
    return std::pair{command, o};
  };
  const auto [list, listed] =
      add("list", "List messages, oldest first, without consuming them",
          [](const command_context& c, const messages_options& o) { return list_messages(c, o); });
  list->add_option("--from", listed->from, "Start at this position (0)")->option_text("PLACE");
  list->add_option("--count", listed->count, "Maximum number of messages (50)")
      ->check(CLI::Range(1, 500))
      ->option_text("N");
  list->add_option("--filter", listed->filter, "Only matching messages: 'key:order.* /amount<0'")
      ->option_text("WORDS");
  const auto [show, shown] =
      add("show", "Print a message's body; --json adds its properties", &print_message_body);
  show->add_option("PLACE", shown->from, "Position, as shown by `messages list`")
      ->required()
      ->option_text(" ");
  add("reasons", "Count dead letters by reason", &list_reasons);
  add_moves(app, *group, context);
}

}  // namespace posthorn
