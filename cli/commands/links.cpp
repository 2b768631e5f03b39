// posthorn links: lists and restarts shovels and federation links. It also has rabbitmqctl's commands that
// restart or delete them.
#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "cli/api_request.hpp"
#include "cli/command.hpp"
#include "cli/terminal/text_table.hpp"
#include "cli/verb.hpp"

#include <CLI/CLI.hpp>

#include <cmath>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace posthorn {
namespace {

namespace json = boost::json;

struct link_arguments {
  std::string vhost, name;  // `vhost` is empty if the option is absent.
  bool only_down = false;
};

result<json::array> fetch_links(const command_context& context, const std::string& vhost) {
  const auto answer = http_order_ok(
      context.access, {"GET", vhost.empty() ? "/api/links" : "/api/links/" + percent_encoded(vhost)});
  if (!answer) return answer.error();
  if (!answer->warnings.empty()) context.err << "posthorn: warning: " << printable(answer->warnings) << '\n';
  auto links = parse_json(answer->body).value;
  if (!links.is_array()) return refused("the response is not a list");
  return std::move(links.get_array());
}

// "queue orders at amqp://paris:5672"
std::string link_end_text(const json::value& link, std::string_view which) {
  const auto& end = part(link, which);
  std::string type = "queue";
  for (const auto* const other : {"exchange", "address"}) {
    if (part(end, other).is_string()) type = other;
  }
  auto object = part(end, type).is_string() ? type + ' ' + text_at(end, type) : "same exchange";
  if (part(end, "local") != json::value(true)) return object + " at " + text_at(end, "uri");
  if (text_at(end, "vhost") != text_at(link, "vhost")) return object + " in " + text_at(end, "vhost");
  return object;
}

exit_code print_links(const command_context& context, const link_arguments& given) {
  const auto all = fetch_links(context, given.vhost);
  if (!all) return context.fail(all.error());
  using enum text_table::align;
  text_table table{{{"vhost"},
                    {"name"},
                    {"kind"},
                    {"from"},
                    {"to"},
                    {"state"},
                    {"rate/s", right},
                    {"lag", right},
                    {"node"}}};
  json::array shown;
  std::string errors;
  for (const auto& link : *all) {
    const auto state = text_at(link, "state"), name = text_at(link, "name");
    const bool has_problem = state == "down" || state == "blocked";
    if (given.only_down && !has_problem) continue;
    shown.push_back(link);
    table.add_row(
        {text_at(link, "vhost"), name, text_at(link, "kind") == "shovel" ? "shovel" : "federation",
         link_end_text(link, "source"), link_end_text(link, "destination"), state,
         with_thousands(static_cast<std::uint64_t>(std::ceil(decimal_at(link, "rate").value_or(0)))),
         part(link, "lag").is_null() ? "-" : with_thousands(number_at(link, "lag")), text_at(link, "node")});
    if (has_problem && part(link, "last_error").is_string()) {
      errors += printable(name + " (to " + link_end_text(link, "destination") +
                          "): " + text_at(link, "last_error")) +
                '\n';
    }
  }
  if (context.is_json) return show_json(context, shown);
  if (shown.empty()) {
    context.out << (given.only_down ? "no link is down or blocked\n"
                                    : "there are no shovels or federation links\n");
  } else {
    context.out << table.to_string(context.screen) << (errors.empty() ? "" : "\n") << errors;
  }
  return exit_code::ok;
}

exit_code restart_named_links(const command_context& context, const link_arguments& given) {
  const auto all = fetch_links(context, given.vhost);
  if (!all) return context.fail(all.error());
  json::array named;
  for (const auto& link : *all) {
    if (text_at(link, "name") != given.name && text_at(link, "id") != given.name) continue;
    if (!named.empty() && text_at(named.front(), "vhost") != text_at(link, "vhost"))
      return context.fail(
          refused("several virtual hosts have a link '" + given.name + "': add --vhost NAME"));
    named.push_back(link);
  }
  if (named.empty())
    return context.fail(refused("there is no link '" + given.name + "': `posthorn links` lists them"));
  auto outcome = exit_code::ok;
  for (const auto& link : named) {
    const auto id = text_at(link, "id");
    const auto path =
        "/api/links/" + percent_encoded(text_at(link, "vhost")) + '/' + percent_encoded(id) + "/restart";
    const auto code =
        id.empty() ? context.fail(overloaded("no node runs the shovel '" + given.name + "' yet: try again"))
                   : order(context, "POST", path, std::nullopt,
                           "restarted " + text_at(link, "name") + " (to " +
                               link_end_text(link, "destination") + ')');
    if (code != exit_code::ok) outcome = code;
  }
  return outcome;
}

std::string shovel_in_path(const link_arguments& given) {
  return percent_encoded(given.vhost.empty() ? "/" : given.vhost) + '/' + percent_encoded(given.name);
}

exit_code restart_named_shovel(const command_context& context, const link_arguments& given) {
  return order(context, "DELETE", "/api/shovels/vhost/" + shovel_in_path(given) + "/restart", std::nullopt,
               "restarted the shovel " + given.name);
}

exit_code delete_named_shovel(const command_context& context, const link_arguments& given) {
  return order(context, "DELETE", "/api/parameters/shovel/" + shovel_in_path(given), std::nullopt,
               "deleted the shovel " + given.name);
}

}  // namespace

void add_links(CLI::App& app, command_context& context) {
  const auto given = std::make_shared<link_arguments>();
  auto* const group = app.add_subcommand("links", "List and restart shovels and federation links");
  group->require_subcommand(0, 1);
  auto* const listing = group->add_subcommand("list", "Show state, rate, lag and errors (the default)");
  auto* const restart = group->add_subcommand("restart", "Reconnect a shovel, or the links of an upstream");
  restart->add_option("NAME", given->name, "A shovel, an upstream, or the id of a link")
      ->required()
      ->option_text(" ");
  for (auto* const command : {group, listing, restart}) {
    command->add_option("--vhost", given->vhost, "Only in this virtual host")->option_text("NAME");
    if (command != restart)
      command->add_flag("--down", given->only_down, "List only links that are down or blocked");
  }
  group->callback([&context, given, restart] {
    context.action = [&context, given, run = restart->parsed() ? restart_named_links : print_links] {
      return run(context, *given);
    };
  });

  const auto add_compatible = [&](const char* name, const char* argument, decltype(&print_links) run) {
    const auto [command, words] = add_verb(app, context, name, "Compatible with rabbitmqctl", run);
    command->group("");
    command->add_option(argument, words->name)->required()->option_text(" ");
    command->add_option("--vhost", words->vhost, "The virtual host")->option_text("NAME");
  };
  add_compatible("restart_shovel", "NAME", restart_named_shovel);
  add_compatible("delete_shovel", "NAME", delete_named_shovel);
  add_compatible("restart_federation_link", "ID", restart_named_links);
}

}  // namespace posthorn
