#include "node/config/daemon_options.hpp"

#include "base/typed_text.hpp"

#include <CLI/CLI.hpp>

#include <algorithm>
#include <array>
#include <deque>

namespace posthorn {

result<daemon_options> parse_daemon_options(const std::vector<std::string>& arguments) {
  daemon_options out;
  CLI::App app{"", "posthornd"};
  app.set_help_flag();  // --help is written from the table of settings
  bool wants_help = false;
  bool wants_all = false;
  bool wants_version = false;
  bool wants_config = false;
  bool wants_test_server = false;
  app.add_flag("--test-server", wants_test_server);
  app.add_flag("-h,--help", wants_help);
  app.add_flag("--help-all", wants_all);
  app.add_flag("--version", wants_version);
  app.add_flag("--print-config", wants_config);
  std::string config_file;
  auto* config = app.add_option("--config", config_file);
  // Values are looked at by `load_settings`, so that a mistake reads the same wherever it was made.
  std::deque<std::string> values;
  std::vector<std::pair<CLI::Option*, const std::string*>> given;
  for (const auto& row : setting_table()) {
    auto& value = values.emplace_back();
    if (row.flag.empty()) {
      given.emplace_back(nullptr, &value);
      continue;
    }
    given.emplace_back(
        app.add_option(std::string{row.flag}, value)->multi_option_policy(CLI::MultiOptionPolicy::TakeLast),
        &value);
    if (std::holds_alternative<endpoint_settings settings::*>(row.member)) given.back().first->join(',');
    // A switch that is off unless it is named needs no value.
    if (row.default_text == "false") given.back().first->expected(0, 1)->default_str("true");
  }
  std::vector<std::string> reversed{arguments.rbegin(), arguments.rend()};
  try {
    app.parse(std::move(reversed));
  } catch (const CLI::ParseError& failure) {
    std::string text = failure.what();
    std::replace(text.begin(), text.end(), '\n', ' ');
    const auto slip = slip_of_copying(arguments);
    return refused(text + "; `posthornd --help-all` lists all options" + (slip.empty() ? "" : "; " + slip));
  }
  using action = daemon_options::action;
  out.what = wants_help      ? action::help
             : wants_all     ? action::help_all
             : wants_version ? action::version
             : wants_config  ? action::print_config
                             : action::run;
  if (wants_test_server && !wants_help) {
    if (arguments.size() != 1) return refused("--test-server takes no other options");
    out.what = action::test_server;
  }
  if (config->count() != 0) out.config_file = config_file;
  const auto rows = setting_table();
  for (std::size_t i = 0; i < given.size(); ++i) {
    if (given[i].first != nullptr && given[i].first->count() != 0)
      out.settings.emplace_back(rows[i].flag, *given[i].second);
  }
  return out;
}

namespace {

// Few operators ever set these. The short help, which has to fit a screen, leaves them out.
constexpr auto rare_settings = std::to_array<std::string_view>({"amqp.channel_max",
                                                                "amqp.consumer_max",
                                                                "amqp.frame_max",
                                                                "amqp.handshake_timeout",
                                                                "amqp.dead_letter_retry",
                                                                "amqp.product",
                                                                "amqp.global_qos",
                                                                "amqp.session_max_per_connection",
                                                                "amqp.link_max_per_session",
                                                                "tls.login_from",
                                                                "http.metrics_listen",
                                                                "http.allow_origins",
                                                                "http.definitions_size_max",
                                                                "http.call_size_max",
                                                                "http.call_connection_max",
                                                                "http.dashboard_dir",
                                                                "store.map_size",
                                                                "store.read_at_start_max",
                                                                "store.key_file",
                                                                "access.default_vhost",
                                                                "access.definitions_at",
                                                                "access.password_hash",
                                                                "access.anonymous_login_user",
                                                                "cluster.down_after",
                                                                "cluster.keeps_queues",
                                                                "cluster.standby",
                                                                "cluster.groups_per_node",
                                                                "cluster.zone",
                                                                "access.strict_sends",
                                                                "access.scram",
                                                                "memory.messages_max",
                                                                "memory.publishes_max",
                                                                "cluster.spread",
                                                                "cluster.spread_after",
                                                                "cluster.busy_above",
                                                                "cluster.expected_nodes",
                                                                "cluster.forget_after",
                                                                "cluster.discovery_ca",
                                                                "cluster.discovery_certificate",
                                                                "cluster.discovery_key",
                                                                "cluster.discovery_password_file",
                                                                "threads.io",
                                                                "threads.actors",
                                                                "threads.links",
                                                                "otlp.endpoint",
                                                                "otlp.headers_file",
                                                                "otlp.ca_file",
                                                                "otlp.service_name",
                                                                "otlp.interval",
                                                                "otlp.timeout",
                                                                "otlp.queue_max"});

bool is_rare(const setting& row) {
  if (row.table == "mqtt" || row.table == "stomp" || row.table == "kafka") return row.key != "listen";
  if (row.table == "workers") return true;
  if (row.table == "zmtp") return row.key != "endpoint";
  return row.table.starts_with("web_") || row.table.starts_with("auth") || row.key.starts_with("oauth_") ||
         std::find(rare_settings.begin(), rare_settings.end(), row.name()) != rare_settings.end();
}

}  // namespace

std::string daemon_help(bool is_whole) {
  std::string out = "posthornd: one node of the Posthorn message broker\n";
  const auto line = [&](std::string option, std::string_view help) {
    if (option.size() < 32) option.append(32 - option.size(), ' ');
    out += "  " + option + ' ' + std::string{help} + '\n';
  };
  line("--config FILE", "TOML configuration file (or POSTHORN_CONFIG)");
  line("--print-config", "print each setting and its source");
  if (is_whole) line("--test-server", "run nodes in virtual time for an SDK's tests");
  line("--version, --help, --help-all", "print and exit; --help-all: every setting");
  for (const auto& row : setting_table()) {
    if (row.flag.empty() || (is_rare(row) && !is_whole)) continue;
    std::string help{row.help};
    const bool shows_default = !row.default_text.empty() && row.default_text != "0" &&
                               row.default_text != "auto" && row.default_text != "none";
    if (shows_default) help += " (" + std::string{row.default_text} + ')';
    line(std::string{row.flag} + ' ' + std::string{row.placeholder}, help);
  }
  out += "Environment variables: POSTHORN_<TABLE>_<KEY>. See docs/configuration.md\n";
  return out;
}

}  // namespace posthorn
