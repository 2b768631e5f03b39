#include "cli/command_line.hpp"

#include "base/password_text.hpp"
#include "base/secret_file.hpp"
#include "base/typed_text.hpp"
#include "base/url.hpp"
#include "base/version.hpp"
#include "cli/command.hpp"
#include "cli/migrate/migrate.hpp"
#include "cli/own_node.hpp"
#include "cli/rabbitmq/rabbitmqctl_nodes.hpp"
#include "cli/rabbitmq/rabbitmqctl_syntax.hpp"
#include "cli/states/state_verbs.hpp"
#include "cli/terminal/password_prompt.hpp"
#include "cli/usage_error.hpp"
#include "net/http/authorization.hpp"
#include "node/standard_output.hpp"

#include <CLI/CLI.hpp>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <iostream>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

exit_code command_context::fail(const error& failure) const {
  err << "posthorn: " << printable(failure.text) << '\n';
  if (last_failure != nullptr) *last_failure = failure.text;
  switch (failure.code) {
    case errc::unreachable:
    case errc::overloaded: return exit_code::unavailable;
    case errc::corrupted: return exit_code::data_damaged;
    case errc::refused: break;
  }
  return exit_code::check_failed;
}

namespace {

// The commands that need no user of a node.
constexpr std::array<std::string_view, 9> alone{"backup", "compact",       "restore", "verify", "bench",
                                                "health", "import-config", "init",    "new"};

// These commands have the same effect on every member of a cluster. So do most of those that begin with
// `list_`, `set_` or `clear_`.
constexpr auto cluster_wide = std::to_array<std::string_view>({"users",
                                                               "vhosts",
                                                               "permissions",
                                                               "policies",
                                                               "limits",
                                                               "connections",
                                                               "definitions",
                                                               "queues",
                                                               "exchanges",
                                                               "bindings",
                                                               "list",
                                                               "declare",
                                                               "delete",
                                                               "purge",
                                                               "publish",
                                                               "get",
                                                               "consume",
                                                               "close",
                                                               "close_connection",
                                                               "quorum_status",
                                                               "hash_password",
                                                               "update_vhost_metadata",
                                                               "enable_feature_flag",
                                                               "forget_cluster_node",
                                                               "await_online_nodes",
                                                               "transfer_leadership",
                                                               "grow",
                                                               "shrink",
                                                               "add_member",
                                                               "delete_member",
                                                               "rebalance",
                                                               "post_upgrade",
                                                               "activate",
                                                               "links",
                                                               "schedules",
                                                               "services",
                                                               "workers",
                                                               "types",
                                                               "topics",
                                                               "consumer-groups",
                                                               "transactions",
                                                               "call-limits",
                                                               "shovel_status",
                                                               "restart_shovel",
                                                               "delete_shovel",
                                                               "federation_status",
                                                               "restart_federation_link",
                                                               "support-bundle",
                                                               "check_alarms"});

// These commands check -n themselves.
constexpr auto checking_node = std::to_array<std::string_view>({"health", "wait", "drain", "revive"});

// People use these commands most, so --help shows them first.
constexpr std::array<std::string_view, 11> most_used{"status", "top",   "list",        "messages",
                                                     "actors", "users", "permissions", "definitions",
                                                     "backup", "bench", "init"};

// Commands that belong together share a line, so that --help fits a screen.
constexpr std::pair<std::string_view, std::string_view> shared_lines[] = {
    {"moves,bin,transactions", "Control moves; undo actions; abort transactions"},
    {"vhosts,limits,keys", "Manage virtual hosts, quotas and encryption keys"},
    {"policies,call-limits", "Configure queues by pattern; limit or pause calls"},
    {"backup,restore,activate", "Back up; restore; start a copy's links and schedules"},
    {"verify,compact", "Check or shrink a stopped node's store"},
    {"exchanges,bindings", "Manage exchanges and bindings"},
    {"services,workers,types", "Manage services and workers; write typed stubs"},
    {"workflows,schedules,jobs", "Manage runs, schedules, and jobs on many runs"},
    {"links,connections", "Manage shovels and federation; close connections"},
    {"topics,consumer-groups", "Manage Kafka topics, feeds and consumer groups"},
    {"queues,delayed", "Manage queues; list and cancel delayed messages"},
    {"migrate,import-config", "Move a running RabbitMQ here; convert its settings"},
    {"trace,events,alarms", "Trace messages; show past failures, and alarms"},
    {"health,support-bundle", "Check node health; collect data for a bug report"}};
constexpr std::pair<std::string_view, std::string_view> shared_lines_of_actors[] = {
    {"kill,restart", "Kill an actor, or stop it gracefully and start it"},
    {"send,ask", "Send a durable actor a message or a request"},
    {"shards,reshard", "List or split the shards of a kind or a service"},
    {"rows,count,versions", "Read a sorted list; count actors, also by version"},
    {"export,import,edit", "Move states as JSON Lines; correct a state"},
    {"migrate,republish", "Migrate all states; send them to the feed again"}};

// Commands come before options: a reader looks for what can be done, then for how.
class commands_first : public CLI::Formatter {
public:
  std::string make_help(const CLI::App* app, std::string name, CLI::AppFormatMode mode) const override {
    if (mode == CLI::AppFormatMode::Sub) return CLI::Formatter::make_help(app, std::move(name), mode);
    auto text = make_description(app) + make_usage(app, std::move(name)) + make_positionals(app) +
                make_subcommands(app, mode) + make_groups(app, mode);
    while (text.ends_with("\n\n")) text.pop_back();
    return text;
  }

  std::string make_subcommand(const CLI::App* command) const override {
    const bool is_on_top = command->get_parent()->get_parent() == nullptr;
    std::span<const std::pair<std::string_view, std::string_view>> lines;
    if (is_on_top) lines = shared_lines;
    if (command->get_parent()->get_name() == "actors") lines = shared_lines_of_actors;
    for (const auto& [names, help] : lines) {
      const auto all = words_of(names);
      if (std::find(all.begin(), all.end(), command->get_name()) == all.end()) continue;
      if (command->get_name() != all.front()) return {};
      auto line = "  " + std::string{names};
      line.resize(get_column_width(), ' ');
      return line.append(help) + '\n';
    }
    return CLI::Formatter::make_subcommand(command);
  }
};

std::string text_of_variable(const char* name) {
  const char* const value = std::getenv(name);
  return value == nullptr ? "" : value;
}

// Returns an empty string if the command uses no token. The variables count only if no user or password is named.
result<std::string> find_bearer_token(const CLI::App& app) {
  auto file = text_of_variable("POSTHORN_TOKEN_FILE");
  auto token = text_of_variable("POSTHORN_TOKEN");
  if (app.count("--token-file") != 0) {
    file = app.get_option("--token-file")->as<std::string>();
    token.clear();
  } else if (app.count("--user") + app.count("--password") + app.count("--password-file") != 0 ||
             (file.empty() && token.empty())) {
    return std::string{};
  }
  const auto source = token.empty() ? file : "POSTHORN_TOKEN";
  if (token.empty()) {
    const auto read = read_secret_file(file);
    if (!read) return refused("no usable token: " + read.error().text);
    token = read->reveal();
  }
  auto text = password_from(token);
  if (!text) return refused("no usable token: " + text.error().text);
  if (!http::parse_bearer_authorization("Bearer " + *text))
    return refused(source + " must contain only the access token, without quotes, JSON or the word Bearer");
  return text;
}

// Finds the token, or else the password of the user who asks. If only a name was given, and there is a terminal, the password is asked for
// there.
result<void> find_password(const CLI::App& app, command_context& context, const std::string& file) {
  auto token = find_bearer_token(app);
  if (!token) return token.error();
  context.access.bearer_token = std::move(*token);
  if (!context.access.bearer_token.empty() || app.count("--password") != 0) return {};
  const auto word = file.empty() ? text_of_variable("POSTHORN_PASSWORD") : std::string{};
  const auto from = file.empty() ? text_of_variable("POSTHORN_PASSWORD_FILE") : file;
  if (!word.empty()) {
    context.access.password = word;
  } else if (!from.empty()) {
    const auto read = read_secret_file(from);
    if (!read) return read.error();
    context.access.password = read->reveal();
  } else if (context.access.user != "guest" && &context.out == &std::cout && has_somebody_to_ask()) {
    auto typed = ask_for_password("Password for " + context.access.user + ": ");
    if (!typed) return typed.error();
    context.access.password = std::move(*typed);
  }
  return {};
}

bool has_variable(const char* name) { return !text_of_variable(name).empty(); }

// CLI11 counts an option that came from its variable, too.
node_choice node_choice_of(const CLI::App& app) {
  const auto* const directory = app.get_option("--data-dir");
  return {.data_dir = directory->count() == 0 ? std::string{} : directory->as<std::string>(),
          .has_url = app.count("--url") != 0,
          .has_credentials = app.count("--user") + app.count("--password") + app.count("--password-file") +
                                     app.count("--certificate") !=
                                 0 ||
                             has_variable("POSTHORN_PASSWORD") || has_variable("POSTHORN_PASSWORD_FILE")};
}

bool is_workers_run(const CLI::App& command) {
  return command.get_name() == "workers" && command.got_subcommand("run");
}

bool reads_a_backup(const CLI::App& command) {
  return command.get_name() == "actors" && command.get_subcommand("export")->count("--from-backup") != 0;
}

command_reach reach_of(CLI::App& command) {
  const auto& name = command.get_name();
  const auto has_flag = [&](const char* flag) {
    const auto* const option = command.get_option_no_throw(flag);
    return option != nullptr && option->count() != 0;
  };
  if (is_workers_run(command)) return command_reach::node;
  const auto verbs = command.get_subcommands();
  const bool traces = !verbs.empty() && verbs.front()->get_name().starts_with("trace");
  if (traces || has_flag("--local") || name == "list_node_auth_attempts") return command_reach::node;
  const bool is_wide = std::find(cluster_wide.begin(), cluster_wide.end(), name) != cluster_wide.end() ||
                       name.starts_with("list_") || name.starts_with("set_") || name.starts_with("clear_") ||
                       has_flag("--of-cluster");
  return is_wide ? command_reach::cluster : command_reach::node;
}

// Runs the command that was parsed, after it has found out which node to ask, and as whom.
exit_code run_parsed(CLI::App& app, command_context& context, const std::string& password_file) {
  auto& command = *app.get_subcommands().front();
  const auto& asked = command.get_name();
  if (reads_a_backup(command)) return context.action();
  const bool needs_user = std::find(alone.begin(), alone.end(), asked) == alone.end() ||
                          app.get_subcommand("backup")->count("--cluster") != 0;
  if (!needs_user && asked != "health") {
    for (const char* option : {"--node", "--timeout", "--data-dir"}) {
      if (app.count(option) == 0) continue;
      context.err << "posthorn: " << asked << " does not accept " << option << "; see `posthorn " << asked
                  << " --help`\n";
      return exit_code::wrong_usage;
    }
    return context.action();
  }
  if (const auto known = needs_user ? find_password(app, context, password_file) : result<void>{}; !known) {
    context.err << "posthorn: " << known.error().text << '\n';
    return exit_code::wrong_usage;
  }
  auto choice = node_choice_of(app);
  if (!context.access.bearer_token.empty()) choice.has_credentials = true;
  if (is_workers_run(command)) choice.has_credentials = false;  // They are meant for the worker.
  auto found = find_own_node(choice, context.access);
  if (found && std::find(checking_node.begin(), checking_node.end(), asked) == checking_node.end())
    found = check_named_node(context, reach_of(command));
  if (found) return context.action();
  if (asked != "support-bundle" || found.error().code != errc::unreachable)
    return context.fail(found.error());
  context.node_failure = found.error();
  return context.action();
}

// Makes every option of the command and of its sub-commands remove the marks of `with_literals_marked`.
void accept_literals(CLI::App& root) {
  std::vector<CLI::App*> left{&root};
  while (!left.empty()) {
    auto* const command = left.back();
    left.pop_back();
    for (auto* const option : command->get_options())
      option->transform([](std::string word) { return without_literal_marks(std::move(word)); });
    for (auto* const inner : command->get_subcommands(nullptr)) left.push_back(inner);
  }
}

void add_options(CLI::App& app, command_context& context, std::string& password_file) {
  app.add_option("--url", context.access.url, "Management URL; for https, add --ca FILE")
      ->envname("POSTHORN_URL")
      ->option_text("URL");
  app.add_option("--user", context.access.user, "User name; not needed if --data-dir DIR is readable")
      ->envname("POSTHORN_USER")
      ->option_text("NAME");
  app.add_option("--password", context.access.password)->group("");  // named with --password-file
  app.add_option("--password-file", password_file, "Or POSTHORN_PASSWORD, --password, --token-file FILE")
      ->option_text("FILE");
  app.add_option("--token-file")
      ->excludes("--password", "--password-file")
      ->group("");  // named with --password-file
  app.add_option("--ca", context.access.ca, "CA certificate that verifies the node, for https")
      ->envname("POSTHORN_CA")
      ->option_text("FILE")
      ->group("");  // named with --url
  app.add_option("--certificate", context.access.certificate, "Client certificate for https, with --key FILE")
      ->envname("POSTHORN_CERTIFICATE")
      ->option_text("FILE");
  app.add_option("--key", context.access.key, "Of --certificate")
      ->envname("POSTHORN_KEY")
      ->option_text("FILE")
      ->group("");                          // named with --certificate
  app.add_option("--data-dir")->group("");  // named with --user
  const auto [node, timeout] = add_node_options(app, context);
  node->group("");
  timeout->group("");
  app.add_flag(std::string{end_of_options})->group("");
  app.add_flag("--json", context.is_json, "Machine-readable output; -q: no success messages");
  app.add_flag("-q,--quiet", context.is_quiet)->group("");  // named with --json
}

void add_commands(CLI::App& app, command_context& context) {
  add_status(app, context);
  add_top(app, context);
  add_list(app, context);
  add_messages(app, context);
  add_actors(app, context);
  add_administration(app, context);
  add_backup(app, context);
  add_bench(app, context);
  add_init(app, context);
  add_cluster(app, context);
  add_declarations(app, context);
  add_queue_list(*app.get_subcommand("queues"), context, "list");
  add_durable(app, context);
  add_actor_lifecycle(app, context);
  add_shards(app, context);
  for (const auto add :
       {add_state_lists, add_state_export, add_state_import, add_state_edit, add_state_sweeps})
    add(*app.get_subcommand("actors"), context);
  add_workflows(app, context);
  add_call_limits(app, context);
  add_run_search(app, context);
  add_jobs(app, context);
  add_services(app, context);
  add_workers_run(app, context);
  add_types(app, context);
  add_schedules(app, context);
  add_streams(app, context);
  add_links(app, context);
  add_topics(app, context);
  add_consumer_groups(app, context);
  add_transactions(app, context);
  add_trace(app, context);
  add_health(app, context);
  add_support_bundle(app, context);
  add_alarms(app, context);
  add_keys(app, context);
  add_events(app, context);
  add_delayed(app, context);
  add_verify(app, context);
  add_migrate(app, context);
  add_import_config(app, context);
  add_new(app, context);
  add_rabbitmqctl_checks(app, context);
  add_rabbitmqctl_cluster(app, context);
  add_rabbitmqctl_lifecycle(app, context);
  add_rabbitmqctl_lists(app, context);
  add_rabbitmqadmin_commands(app, context);
  add_rabbitmqctl_settings(app, context);
  add_rabbitmqctl_setup(app, context);
  add_rabbitmq_plugins(app, context);
  for (auto* command : app.get_subcommands(nullptr)) {
    if (command->get_group().empty()) continue;  // those who know them need not be told
    const bool is_first =
        std::find(most_used.begin(), most_used.end(), command->get_name()) != most_used.end();
    command->group(is_first ? "Common commands" : "More");
  }
}

int run_command(std::vector<std::string> arguments, std::ostream& out, std::ostream& err,
                std::string* why_not) {
  CLI::App app{"Manage a Posthorn node or cluster, check a store, or benchmark a broker.", "posthorn"};
  app.set_help_flag("-h,--help", "Show this help; --version prints the version");
  app.set_version_flag("--version", "posthorn " + std::string{product_version})->group("");
  app.formatter(std::make_shared<commands_first>());
  app.get_formatter()->column_width(27);
  app.require_subcommand(1);
  app.fallthrough();

  command_context context{{}, false, false, out, err, {}, {}, why_not};
  if (&out == &std::cout) context.screen = terminal_of_standard_output();
  std::string password_file;
  add_options(app, context, password_file);
  add_commands(app, context);

  const auto copied_badly = slip_of_copying(arguments);
  arguments = in_own_words(std::move(arguments));
  const auto words = arguments;
  if (std::any_of(words.begin(), words.end(),
                  [](const auto& word) { return without_literal_marks(word) != word; }))
    accept_literals(app);
  // CLI11 takes the arguments from the back.
  std::reverse(arguments.begin(), arguments.end());
  try {
    app.parse(std::move(arguments));
  } catch (const CLI::ParseError& failure) {
    // Help and version come this way, too.
    if (failure.get_exit_code() == 0) return app.exit(failure, out, err);
    const auto advice = std::find_if(words.begin(), words.end(),
                                     [](const std::string& word) { return !advice_about(word).empty(); });
    if (advice != words.end() && app.get_subcommands().empty()) {
      err << "posthorn: " << *advice << " is not supported: " << advice_about(*advice) << '\n';
      return to_int(exit_code::wrong_usage);
    }
    err << without_url_passwords(without_literal_marks(usage_error(app, failure)));
    if (!copied_badly.empty()) err << "posthorn: " << printable(copied_badly) << '\n';
    return to_int(exit_code::wrong_usage);
  }
  return to_int(run_parsed(app, context, password_file));
}

}  // namespace

int run_command_line(std::vector<std::string> arguments, std::ostream& out, std::ostream& err) {
  const int code = run_command(with_literals_marked(std::move(arguments)), out, err, nullptr);
  return finish_output(out, err, "posthorn", code);
}

int run_called_as(std::string_view program, const std::vector<std::string>& arguments, std::ostream& out,
                  std::ostream& err) {
  std::string why_not;
  const auto words = with_literals_marked(arguments);
  const int code = run_command(arguments_of(program, words), out, err, &why_not);
  return exit_code_of(program, words, finish_output(out, err, "posthorn", code), why_not);
}

}  // namespace posthorn
