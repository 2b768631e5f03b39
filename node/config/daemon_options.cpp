#include "node/config/daemon_options.hpp"

#include "base/typed_text.hpp"
#include "base/url.hpp"
#include "node/config/added_settings.hpp"

#include <CLI/CLI.hpp>

#include <algorithm>
#include <array>
#include <deque>

namespace posthorn {
namespace {

// The flags that have a value. `load_settings` checks the values, so that a mistake reads the same wherever it was made.
class setting_flags {
public:
  setting_flags(CLI::App& app, const program_description& program) {
    for (const auto& row : setting_table()) {
      if (row.flag.empty()) continue;
      // A switch that is off unless it is named needs no value.
      auto* const option = add(app, std::string{row.flag}, row.default_text == "false");
      if (std::holds_alternative<endpoint_settings settings::*>(row.member)) option->join(',');
    }
    for (const auto& row : program.added) {
      if (row.is_secret) continue;
      auto* const option = add(app, row.flag(), std::holds_alternative<bool>(row.value));
      if (std::holds_alternative<std::vector<std::string>>(row.value)) option->join(',');
    }
  }

  [[nodiscard]] std::vector<std::pair<std::string, std::string>> given() const {
    std::vector<std::pair<std::string, std::string>> out;
    for (const auto& one : flags_) {
      if (one.option->count() != 0) out.emplace_back(one.name, one.value);
    }
    return out;
  }

private:
  struct flag {
    std::string name, value;
    CLI::Option* option = nullptr;
  };

  CLI::Option* add(CLI::App& app, const std::string& name, bool is_switch) {
    auto& one = flags_.emplace_back();
    one.name = name;
    one.option = app.add_option(name, one.value)->multi_option_policy(CLI::MultiOptionPolicy::TakeLast);
    return is_switch ? one.option->expected(0, 1)->default_str("true") : one.option;
  }

  std::deque<flag> flags_;
};

result<void> parse_daemon_arguments(CLI::App& app, const std::vector<std::string>& arguments,
                                    const program_description& program) {
  // The parser's own message would repeat the secret.
  for (const auto& row : program.added) {
    const auto is_its_flag = [&row](const std::string& word) {
      return word.substr(0, word.find('=')) == row.flag();
    };
    if (row.is_secret && std::ranges::any_of(arguments, is_its_flag))
      return refused(row.name() + " is a secret, and other users can read a command line: use " + row.flag() +
                     "-file or " + row.variable());
  }
  try {
    app.parse(std::vector<std::string>{arguments.rbegin(), arguments.rend()});
  } catch (const CLI::ParseError& failure) {
    std::string text = failure.what();
    std::replace(text.begin(), text.end(), '\n', ' ');
    // The parser would also list the value of an unknown option, which may be a password.
    if (const auto rest = app.remaining();
        failure.get_exit_code() == static_cast<int>(CLI::ExitCodes::ExtrasError) && !rest.empty())
      text = "unexpected argument " + rest.front().substr(0, rest.front().find('='));
    const auto slip = slip_of_copying(arguments);
    return refused(without_url_passwords(text) + "; `" + program.name + " --help-all` lists all options" +
                   (slip.empty() ? "" : "; " + slip));
  }
  return {};
}

// Rejects a flag that would have no effect.
result<void> check_flags_of_role(const daemon_options& options) {
  if (options.worker_url && options.check_source) return refused("give either --worker or --check");
  for (const auto& given : options.settings) {
    const auto& flag = given.first;
    if (flag.starts_with("--app-") || flag.starts_with("--log-")) continue;
    if (flag.starts_with("--worker-")) {
      if (!options.worker_url) return refused(flag + " needs --worker");
    } else if (options.worker_url || options.check_source) {
      return refused(flag + " is an option of a node, and has no effect with " +
                     (options.worker_url ? "--worker" : "--check"));
    }
  }
  return {};
}

}  // namespace

result<daemon_options> parse_daemon_options(const std::vector<std::string>& arguments,
                                            const program_description& program) {
  using action = daemon_options::action;
  // A later one wins.
  constexpr auto actions =
      std::to_array<std::pair<const char*, action>>({{"--print-config", action::print_config},
                                                     {"--version", action::version},
                                                     {"--help-all", action::help_all},
                                                     {"--test-server", action::test_server},
                                                     {"-h,--help", action::help}});
  daemon_options out;
  CLI::App app{"", program.name};
  app.set_help_flag();  // --help is written from the table of settings
  for (const auto& one : actions) app.add_flag_callback(one.first, [&out, one] { out.what = one.second; });
  const auto add_option = [&app](const char* name, std::optional<std::string>& to) {
    return app.add_option_function<std::string>(name, [&to](const std::string& value) { to = value; });
  };
  add_option("--config", out.config_file);
  if (program.has_service()) {
    add_option("--worker", out.worker_url)->expected(0, 1);
    add_option("--check", out.check_source);
  }
  setting_flags flags{app, program};
  if (const auto parsed = parse_daemon_arguments(app, arguments, program); !parsed) return parsed.error();
  out.settings = flags.given();
  if (out.what == action::help || out.what == action::help_all) return out;
  if (out.what == action::test_server && program.has_service())
    return refused("--test-server cannot run this program's service: use posthornd --test-server");
  if (out.what == action::test_server && arguments.size() != 1)
    return refused("--test-server takes no other options");
  if (const auto checked = check_flags_of_role(out); !checked) return checked.error();
  return out;
}

namespace {

// Few operators ever set these. The short help, which has to fit a screen, leaves them out.
constexpr auto rare_settings = std::to_array<std::string_view>({"amqp.channel_max",
                                                                "amqp.consumer_max",
                                                                "amqp.frame_max",
                                                                "amqp.handshake_timeout",
                                                                "amqp.dead_letter_retry",
                                                                "amqp.kept_size_max",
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
                                                                "memory.actors_max",
                                                                "cluster.relay",
                                                                "cluster.spread",
                                                                "cluster.spread_after",
                                                                "cluster.busy_above",
                                                                "cluster.expected_nodes",
                                                                "cluster.forget_after",
                                                                "cluster.discovery_ca",
                                                                "cluster.discovery_certificate",
                                                                "cluster.discovery_key",
                                                                "cluster.discovery_password_file",
                                                                "cluster.previous_secret_file",
                                                                "cluster.certificate_names",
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
  if (row.table == "workers" || row.table == "tokens" || row.table == "transactions") return true;
  if (row.table == "zmtp") return row.key != "endpoint";
  return row.table.starts_with("web_") || row.table.starts_with("auth") || row.key.starts_with("oauth_") ||
         std::find(rare_settings.begin(), rare_settings.end(), row.name()) != rare_settings.end();
}

std::string daemon_help_line(std::string option, std::string_view help, std::string_view usual = "") {
  if (option.size() < 32) option.append(32 - option.size(), ' ');
  const bool shows_default = !usual.empty() && usual != "0" && usual != "auto" && usual != "none";
  return "  " + option + ' ' + std::string{help} + (shows_default ? " (" + std::string{usual} + ")\n" : "\n");
}

std::string default_in_program(const program_description& program, const std::string& name,
                               std::string_view built_in) {
  const auto found = program.defaults.find(name);
  return found == program.defaults.end() ? std::string{built_in} : found->second;
}

std::string help_of_added(const added_setting& row, const program_description& program) {
  if (row.is_secret)
    return daemon_help_line(row.variable(), row.help, row.is_required ? "secret, required" : "secret");
  // They are in the order of `program_setting::value_type`.
  constexpr std::array placeholders{" TEXT", " BOOL", " N", " NUMBER", " TIME", " LIST"};
  const bool is_file = row.key.ends_with("_file") && std::holds_alternative<std::string>(row.value);
  auto usual = row.is_required ? "required" : shown_value(row);
  if (usual == "[]") usual.clear();
  if (usual.starts_with('"')) usual = usual.substr(1, usual.size() - 2);
  return daemon_help_line(row.flag() + (is_file ? " FILE" : placeholders.at(row.value.index())), row.help,
                          default_in_program(program, row.name(), usual));
}

std::string help_of_service(bool is_whole, const program_description& program) {
  std::string out = "Options of the service:\n";
  out += daemon_help_line("--check URL|FILE", "check the open runs and the stored states, and exit");
  out += daemon_help_line("--worker [URL]", "run as a worker of these nodes (POSTHORN_URL)");
  for (const auto& row : program.added) {
    if (is_whole || row.table == app_table_name) out += help_of_added(row, program);
  }
  return out + "Options of the node:\n";
}

}  // namespace

std::string daemon_help(bool is_whole, const program_description& program) {
  auto out = program.name + (program.has_service() ? ": a service that runs as a Posthorn node or worker\n"
                                                   : ": one node of the Posthorn message broker\n");
  out += daemon_help_line("--config FILE", "TOML configuration file (or POSTHORN_CONFIG)");
  out += daemon_help_line("--print-config", "print each setting and its source");
  if (is_whole && !program.has_service())
    out += daemon_help_line("--test-server", "run nodes in virtual time for an SDK's tests");
  out += daemon_help_line("--version, --help, --help-all", "print and exit; --help-all: every setting");
  if (program.has_service()) out += help_of_service(is_whole, program);
  for (const auto& row : setting_table()) {
    if (row.flag.empty() || (is_rare(row) && !is_whole)) continue;
    out += daemon_help_line(std::string{row.flag} + ' ' + std::string{row.placeholder}, row.help,
                            default_in_program(program, row.name(), row.default_text));
  }
  return out + "Environment variables: POSTHORN_<TABLE>_<KEY> (docs/reference/configuration.md)\n";
}

}  // namespace posthorn
