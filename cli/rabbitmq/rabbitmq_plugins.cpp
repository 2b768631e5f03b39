// The commands of rabbitmq-plugins. Posthorn has no plugins, so they only tell what is built in. They need no
// running node, since Dockerfiles run them while an image is built:
//
//   rabbitmq-plugins enable --offline rabbitmq_management
#include "access/pattern.hpp"
#include "base/version.hpp"
#include "cli/command.hpp"
#include "cli/verb.hpp"

#include <CLI/CLI.hpp>

#include <algorithm>
#include <array>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {
namespace {

// Ansible disables every explicitly enabled plugin that a task does not name, so only this one counts as explicit.
constexpr std::string_view explicit_plugin = "rabbitmq_management";
constexpr auto built_in_plugins = std::to_array<std::string_view>({"rabbitmq_amqp1_0",
                                                                   "rabbitmq_auth_backend_ldap",
                                                                   "rabbitmq_auth_backend_oauth2",
                                                                   "rabbitmq_auth_mechanism_ssl",
                                                                   "rabbitmq_consistent_hash_exchange",
                                                                   "rabbitmq_delayed_message_exchange",
                                                                   "rabbitmq_event_exchange",
                                                                   "rabbitmq_exchange_federation",
                                                                   "rabbitmq_federation",
                                                                   "rabbitmq_federation_common",
                                                                   "rabbitmq_federation_management",
                                                                   explicit_plugin,
                                                                   "rabbitmq_management_agent",
                                                                   "rabbitmq_message_deduplication",
                                                                   "rabbitmq_mqtt",
                                                                   "rabbitmq_peer_discovery_common",
                                                                   "rabbitmq_peer_discovery_etcd",
                                                                   "rabbitmq_peer_discovery_k8s",
                                                                   "rabbitmq_prometheus",
                                                                   "rabbitmq_queue_federation",
                                                                   "rabbitmq_random_exchange",
                                                                   "rabbitmq_recent_history_exchange",
                                                                   "rabbitmq_shovel",
                                                                   "rabbitmq_shovel_management",
                                                                   "rabbitmq_stomp",
                                                                   "rabbitmq_web_amqp",
                                                                   "rabbitmq_web_dispatch",
                                                                   "rabbitmq_web_mqtt",
                                                                   "rabbitmq_web_stomp"});

struct plugin_words {
  std::vector<std::string> names;
  std::string pattern = ".*";
  bool is_explicit_only = false, is_minimal = false;
};

bool is_built_in(const std::string& name) {
  return std::find(built_in_plugins.begin(), built_in_plugins.end(), name) != built_in_plugins.end();
}

bool is_auth_backend(const std::string& plugin) { return plugin.starts_with("rabbitmq_auth_backend_"); }

// Returns the setting that opens or closes the port of a protocol's plugin; empty for other plugins.
std::string listen_setting_of(const std::string& plugin) {
  if (!plugin.ends_with("_mqtt") && !plugin.ends_with("_stomp") && !plugin.ends_with("_web_amqp")) return {};
  return plugin.substr(plugin.find('_') + 1) + ".listen";
}

exit_code list_plugins(const command_context& context, const plugin_words& given) {
  const auto wanted = pattern::compile(given.pattern);
  if (!wanted) return context.fail(wanted.error());
  for (const auto name : built_in_plugins) {
    const bool is_explicit = name == explicit_plugin;
    if (!wanted->matches(name) || (given.is_explicit_only && !is_explicit)) continue;
    if (given.is_minimal) {
      context.out << name << '\n';
    } else {
      context.out << (is_explicit ? "[E*] " : "[e*] ") << name << ' ' << compatible_version << '\n';
    }
  }
  return exit_code::ok;
}

exit_code require_plugins(const command_context& context, const plugin_words& given) {
  std::string missing;
  for (const auto& name : given.names) {
    if (!is_built_in(name)) missing += (missing.empty() ? "" : ", ") + name;
  }
  if (!missing.empty()) {
    return context.fail(refused("Posthorn does not have " + missing +
                                ", and loads no plugins: `posthorn plugins list` shows what is built in"));
  }
  if (context.is_quiet) return exit_code::ok;
  context.out << "These plugins are built in, and always enabled.\n";
  for (const auto& name : given.names) {
    if (const auto setting = listen_setting_of(name); !setting.empty())
      context.out << name << " serves only localhost unless " << setting << " names an address.\n";
    if (is_auth_backend(name)) context.out << name << " checks logins only if auth.backends names it.\n";
  }
  return exit_code::ok;
}

exit_code disable_plugins(const command_context& context, const plugin_words& given) {
  for (const auto& name : given.names) {
    if (!is_built_in(name)) continue;
    if (const auto setting = listen_setting_of(name); !setting.empty()) {
      context.err << "posthorn: warning: " << name << " is built in: to disable it, set " << setting
                  << " to none\n";
      continue;
    }
    if (is_auth_backend(name)) {
      context.err << "posthorn: warning: " << name
                  << " is built in: to disable it, remove it from auth.backends\n";
      continue;
    }
    if (name == "rabbitmq_amqp1_0") {
      context.err << "posthorn: warning: " << name
                  << " is built in: the AMQP listeners always serve AMQP 1.0\n";
      continue;
    }
    if (name.find("shovel") != std::string::npos || name.find("federation") != std::string::npos) {
      context.err << "posthorn: warning: " << name
                  << " is built in: links run until their parameters are cleared\n";
      continue;
    }
    context.err << "posthorn: warning: " << name << " is built in, and stays enabled; the settings "
                << "http.listen and http.metrics_listen control access to the API and the metrics\n";
  }
  return exit_code::ok;
}

}  // namespace

void add_rabbitmq_plugins(CLI::App& app, command_context& context) {
  auto* const plugins = app.add_subcommand("plugins", "Show which RabbitMQ plugins are built in");
  plugins->group("");
  plugins->require_subcommand(1);
  plugins->fallthrough();
  const auto [listing, listed] =
      add_verb(*plugins, context, "list", "List the built-in plugins", list_plugins);
  listing->add_option("PATTERN", listed->pattern, "Only plugins whose name matches")->option_text(" ");
  listing->add_flag("-E,--enabled", listed->is_explicit_only, "Only explicitly enabled plugins");
  listing->add_flag("-e,--implicitly-enabled")->description("Include implicitly enabled plugins");
  listing->add_flag("-m,--minimal", listed->is_minimal, "Print only the names");
  const auto add = [&](const char* name, const char* help, decltype(&require_plugins) run) {
    const auto [command, given] = add_verb(*plugins, context, name, help, run);
    command->add_option("PLUGIN", given->names, "Plugin names")->delimiter(',')->required()->option_text(" ");
    command->add_flag("--online,--offline")->description("Accepted and ignored");
  };
  add("enable", "Succeed only if the plugins are built in", require_plugins);
  add("set", "Like enable; other plugins stay enabled", require_plugins);
  add("is_enabled", "Succeed only if the plugins are built in", require_plugins);
  add("disable", "Warn that built-in plugins stay enabled", disable_plugins);
}

}  // namespace posthorn
