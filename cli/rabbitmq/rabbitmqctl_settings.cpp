// Limits and global parameters, as rabbitmqctl sets them:
//
//   rabbitmqctl set_vhost_limits -p / '{"max-queues": 100}'
//   rabbitmqctl set_global_parameter motto '"hello"'
#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "cli/api_request.hpp"
#include "cli/command.hpp"

#include <CLI/CLI.hpp>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>

#include <algorithm>
#include <array>
#include <memory>
#include <string>
#include <string_view>

namespace posthorn {
namespace {

namespace json = boost::json;

struct setting_words {
  std::string vhost = "/", user, first, second, third;
};

// The limits that somebody has: {"max-queues": 100}.
result<json::object> limits_at(const command_context& context, const std::string& path) {
  const auto found = http_get_list(context.access, path);
  if (!found) return found.error();
  if (found->empty()) return json::object{};
  const auto& value = part(found->front(), "value");
  return value.is_object() ? value.get_object() : json::object{};
}

exit_code show_limits(const command_context& context, const std::string& path) {
  const auto limits = limits_at(context, path);
  if (!limits) return context.fail(limits.error());
  context.out << json::serialize(*limits) << '\n';
  return exit_code::ok;
}

// As in RabbitMQ, new limits replace all of a virtual host, and are added to those of a user.
enum class other_limits : bool { removed, kept };

exit_code replace_limits(const command_context& context, const std::string& path, const json::object& wanted,
                         other_limits others = other_limits::removed) {
  const auto before = limits_at(context, path);
  if (!before) return context.fail(before.error());
  for (const auto& [name, value] : wanted) {
    const auto done = http_order_ok(
        context.access,
        {"PUT", path + '/' + percent_encoded(name), json::serialize(json::object{{"value", value}}), {}});
    if (!done) return context.fail(done.error());
  }
  for (const auto& [name, value] : *before) {
    if (others == other_limits::kept || wanted.contains(name)) continue;
    const auto done = http_order_ok(context.access, {"DELETE", path + '/' + percent_encoded(name), {}, {}});
    if (!done) return context.fail(done.error());
  }
  if (!context.is_quiet) context.out << "limits: " << json::serialize(wanted) << '\n';
  return exit_code::ok;
}

exit_code set_limits(const command_context& context, const std::string& path, const std::string& text,
                     other_limits others) {
  const auto wanted = parse_json(text).value;
  if (wanted.is_object()) return replace_limits(context, path, wanted.get_object(), others);
  context.err << "posthorn: limits must be a JSON object, such as '{\"max-connections\": 100}'\n";
  return exit_code::wrong_usage;
}

std::string of_vhost(const setting_words& given) {
  return "/api/vhost-limits/" + percent_encoded(given.vhost);
}
std::string of_user(const std::string& user) { return "/api/user-limits/" + percent_encoded(user); }

exit_code clear_user_limits(const command_context& context, const setting_words& given) {
  if (given.second == "all") return replace_limits(context, of_user(given.first), {});
  return order(context, "DELETE", of_user(given.first) + '/' + percent_encoded(given.second), std::nullopt,
               "cleared the limit " + given.second);
}

std::string of_component(const setting_words& given) {
  return "/api/parameters/" + percent_encoded(given.first) + '/' + percent_encoded(given.vhost) + '/' +
         percent_encoded(given.second);
}

exit_code put_parameter(const command_context& context, const std::string& path, const std::string& text,
                        const std::string& done) {
  const auto [value, failed, end] = parse_json(text);
  if (failed) {
    context.err << "posthorn: the value must be JSON, such as '\"hello\"' or '{\"a\": 1}'\n";
    return exit_code::wrong_usage;
  }
  return order(context, "PUT", path, json::object{{"value", value}}, done);
}

exit_code set_parameter(const command_context& context, const setting_words& given) {
  return put_parameter(context, "/api/global-parameters/" + percent_encoded(given.first), given.second,
                       "set the global parameter " + given.first);
}

exit_code clear_parameter(const command_context& context, const setting_words& given) {
  return order(context, "DELETE", "/api/global-parameters/" + percent_encoded(given.first), std::nullopt,
               "cleared the global parameter " + given.first);
}

exit_code name_cluster(const command_context& context, const setting_words& given) {
  return order(context, "PUT", "/api/cluster-name",
               json::object{{"name", json::string(given.first.data(), given.first.size())}},
               "the cluster is now named " + given.first);
}

struct compat_setting {
  const char *name, *first, *second;  // what it needs; null: nothing
  exit_code (*run)(const command_context&, const setting_words&);
  const char* third = nullptr;
};
constexpr std::array<compat_setting, 12> setting_commands = {
    {{"set_vhost_limits", "JSON", nullptr,
      [](const command_context& c, const setting_words& g) {
        return set_limits(c, of_vhost(g), g.first, other_limits::removed);
      }},
     {"clear_vhost_limits", nullptr, nullptr,
      [](const command_context& c, const setting_words& g) { return replace_limits(c, of_vhost(g), {}); }},
     {"list_vhost_limits", nullptr, nullptr,
      [](const command_context& c, const setting_words& g) { return show_limits(c, of_vhost(g)); }},
     {"set_user_limits", "USER", "JSON",
      [](const command_context& c, const setting_words& g) {
        return set_limits(c, of_user(g.first), g.second, other_limits::kept);
      }},
     {"clear_user_limits", "USER", "LIMIT", clear_user_limits},
     {"list_user_limits", nullptr, nullptr,
      [](const command_context& c, const setting_words& g) { return show_limits(c, of_user(g.user)); }},
     {"set_global_parameter", "NAME", "JSON", set_parameter},
     {"clear_global_parameter", "NAME", nullptr, clear_parameter},
     {"set_parameter", "COMPONENT", "NAME",
      [](const command_context& c, const setting_words& g) {
        return put_parameter(c, of_component(g), g.third, "set the parameter " + g.second);
      },
      "JSON"},
     {"clear_parameter", "COMPONENT", "NAME",
      [](const command_context& c, const setting_words& g) {
        return order_to_delete(c, of_component(g), "cleared the parameter " + g.second, false);
      }},
     {"close_connection", "NAME", "REASON",
      [](const command_context& c, const setting_words& g) {
        return order(c, "DELETE", "/api/connections/" + percent_encoded(g.first), std::nullopt,
                     "connection closed", g.second);
      }},
     {"set_cluster_name", "NAME", nullptr, name_cluster}}};

}  // namespace

void add_rabbitmqctl_settings(CLI::App& app, command_context& context) {
  for (const auto& each : setting_commands) {
    const auto given = std::make_shared<setting_words>();
    auto* const command = app.add_subcommand(each.name, "Compatible with rabbitmqctl");
    command->fallthrough();
    command->group("");
    if (each.first != nullptr) command->add_option(each.first, given->first)->required()->option_text(" ");
    if (each.second != nullptr) command->add_option(each.second, given->second)->required()->option_text(" ");
    if (each.third != nullptr) command->add_option(each.third, given->third)->required()->option_text(" ");
    if (const std::string_view name = each.name;
        name.ends_with("vhost_limits") || name == "set_parameter" || name == "clear_parameter")
      command->add_option("--vhost", given->vhost, "The virtual host (/)")->option_text("NAME");
    if (std::string_view{each.name} == "list_user_limits")
      command->add_option("--user", given->user, "Whose")->required()->option_text("NAME");
    if (std::string_view{each.name}.starts_with("list_"))  // They print JSON in any case.
      command->add_option("--formatter")->check(CLI::IsMember({"json"}))->group("");
    command->callback([&context, run = each.run, given] {
      context.action = [&context, run, given] { return run(context, *given); };
    });
  }
}

}  // namespace posthorn
