// The state that all sub-commands of `posthorn` share. Each of them adds itself to the command line, and sets `action` when
// it was asked for; `run_command_line` then runs it.
#pragma once

#include "base/result.hpp"
#include "cli/http_client.hpp"
#include "cli/terminal/terminal.hpp"
#include "node/exit_code.hpp"

#include <functional>
#include <optional>
#include <ostream>
#include <string>

namespace CLI {
class App;
}

namespace posthorn {

struct command_context {
  node_access access;
  bool is_json = false, is_quiet = false;
  std::ostream& out;
  std::ostream& err;
  terminal screen;  // that `out` is shown on
  std::function<exit_code()> action;
  std::string* last_failure = nullptr;  // `fail` leaves its sentence there
  std::string named_node{};             // from -n; empty if the option is absent
  // The node was not found. Only support-bundle runs in spite of that.
  std::optional<error> node_failure{};
  bool is_confirmed = false;  // from --yes: cli/erasure.hpp

  // One line to `err`; the exit code that fits the error.
  [[nodiscard]] exit_code fail(const error& failure) const;
};

void add_status(CLI::App& app, command_context& context);
void add_queue_list(CLI::App& group, command_context& context, const char* name);
void add_list(CLI::App& app, command_context& context);
void add_top(CLI::App& app, command_context& context);
void add_actors(CLI::App& app, command_context& context);
void add_messages(CLI::App& app, command_context& context);
void add_alarms(CLI::App& app, command_context& context);
void add_keys(CLI::App& app, command_context& context);
void add_cluster(CLI::App& app, command_context& context);
void add_events(CLI::App& app, command_context& context);
void add_declarations(CLI::App& app, command_context& context);
// These three add verbs to the groups of `add_actors` and `add_declarations`, and are called after them.
void add_durable(CLI::App& app, command_context& context);
void add_actor_lifecycle(CLI::App& app, command_context& context);
void add_shards(CLI::App& app, command_context& context);
void add_workflows(CLI::App& app, command_context& context);
void add_call_limits(CLI::App& app, command_context& context);
void add_services(CLI::App& app, command_context& context);
void add_workers_run(CLI::App& app, command_context& context);
void add_types(CLI::App& app, command_context& context);
void add_run_search(CLI::App& app, command_context& context);
void add_jobs(CLI::App& app, command_context& context);
void add_schedules(CLI::App& app, command_context& context);
void add_streams(CLI::App& app, command_context& context);
void add_links(CLI::App& app, command_context& context);
void add_topics(CLI::App& app, command_context& context);
void add_consumer_groups(CLI::App& app, command_context& context);
void add_transactions(CLI::App& app, command_context& context);
void add_trace(CLI::App& app, command_context& context);
void add_delayed(CLI::App& app, command_context& context);
void add_administration(CLI::App& app, command_context& context);
void add_backup(CLI::App& app, command_context& context);
void add_verify(CLI::App& app, command_context& context);
void add_bench(CLI::App& app, command_context& context);
void add_new(CLI::App& app, command_context& context);
void add_support_bundle(CLI::App& app, command_context& context);
void add_health(CLI::App& app, command_context& context);
void add_rabbitmqctl_checks(CLI::App& app, command_context& context);
void add_rabbitmqctl_cluster(CLI::App& app, command_context& context);
void add_rabbitmqctl_lifecycle(CLI::App& app, command_context& context);
void add_rabbitmqctl_lists(CLI::App& app, command_context& context);
void add_rabbitmq_plugins(CLI::App& app, command_context& context);
void add_rabbitmqctl_setup(CLI::App& app, command_context& context);
void add_rabbitmqadmin_commands(CLI::App& app, command_context& context);
void add_rabbitmqctl_settings(CLI::App& app, command_context& context);
void add_import_config(CLI::App& app, command_context& context);
void add_init(CLI::App& app, command_context& context);

}  // namespace posthorn
