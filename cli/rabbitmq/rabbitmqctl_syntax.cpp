#include "cli/rabbitmq/rabbitmqctl_syntax.hpp"

#include "base/typed_text.hpp"
#include "cli/rabbitmq/rabbitmqadmin_syntax.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <initializer_list>
#include <iterator>
#include <string_view>
#include <utility>

namespace posthorn {
namespace {

struct translation {
  std::string_view theirs, ours;
};
// These orders of `rabbitmqctl` and `rabbitmq-diagnostics` have their arguments in the same order here. Where both words are the same,
// only the options are. RabbitMQ's tools never ask.
constexpr auto translations =
    std::to_array<translation>({{"add_user", "users add"},
                                {"delete_user", "users delete"},
                                {"change_password", "users password"},
                                {"set_user_tags", "users tags"},
                                {"add_vhost", "vhosts add"},
                                {"delete_vhost", "vhosts delete --yes"},
                                {"set_permissions", "permissions set"},
                                {"clear_permissions", "permissions clear"},
                                {"set_topic_permissions", "permissions set-topic"},
                                {"clear_topic_permissions", "permissions clear-topic"},
                                {"set_policy", "policies set --yes"},
                                {"clear_policy", "policies clear --yes"},
                                {"set_operator_policy", "policies set --operator --yes"},
                                {"clear_operator_policy", "policies clear --operator --yes"},
                                {"trace_on", "vhosts trace"},
                                {"trace_off", "vhosts trace-off"},
                                {"purge_queue", "queues purge --yes"},
                                {"delete_queue", "queues delete --yes"},
                                {"close_all_connections", "connections close"},
                                {"close_all_user_connections", "connections close --user"},
                                {"export_definitions", "definitions export"},
                                {"import_definitions", "definitions import --yes"},
                                {"cluster_status", "status --of-cluster"},
                                {"authenticate_user", "users check"},
                                {"check_if_node_is_mirror_sync_critical", "check_if_node_is_quorum_critical"},
                                {"set_vhost_limits", "set_vhost_limits"},
                                {"clear_vhost_limits", "clear_vhost_limits"},
                                {"list_vhost_limits", "list_vhost_limits"},
                                {"set_user_limits", "set_user_limits"},
                                {"clear_user_limits", "clear_user_limits"},
                                {"list_user_limits", "list_user_limits"},
                                {"set_global_parameter", "set_global_parameter"},
                                {"clear_global_parameter", "clear_global_parameter"},
                                {"quorum_status", "quorum_status"},
                                {"ping", "health"},
                                {"check_running", "health"},
                                {"is_running", "health"},
                                {"node_health_check", "health"},
                                {"check_virtual_hosts", "health"},
                                {"check_port_connectivity", "health"},
                                {"check_if_metadata_store_initialized", "health"},
                                {"await_startup", "health --wait 300"},
                                {"check_alarms", "check_alarms"},
                                {"check_local_alarms", "check_local_alarms"},
                                {"server_version", "--version"},
                                {"version", "--version"},
                                {"set_parameter", "set_parameter"},
                                {"clear_parameter", "clear_parameter"},
                                {"export", "definitions export"},
                                {"import", "definitions import --yes"},
                                {"report", "status"},
                                {"observer", "top"},
                                {"metadata_store_status", "health"}});

// Scripts expect this of a program with one of their names, where `posthorn` does otherwise.
constexpr auto by_their_names =
    std::to_array<translation>({{"add_vhost", "vhosts add --if-missing"},
                                {"delete_user", "users delete --if-exists"},
                                {"clear_permissions", "permissions clear --if-exists"},
                                {"add_user", "users add --empty-is-none"},
                                {"change_password", "users password --empty-is-none"},
                                {"status", "status --as-rabbitmqctl"},
                                {"report", "status --as-rabbitmqctl"},
                                {"cluster_status", "status --of-cluster --as-rabbitmqctl"},
                                {"alarms", "alarms list"},
                                {"version", "familiar_version"},
                                {"server_version", "familiar_server_version"},
                                {"list_policies", "list_policies --json-in-text"},
                                {"list_operator_policies", "list_operator_policies --json-in-text"},
                                {"list_parameters", "list_parameters --json-in-text"},
                                {"list_global_parameters", "list_global_parameters --json-in-text"}});

constexpr std::string_view no_stream_protocol =
    "streams are read and written over AMQP: list_connections, list_consumers";
constexpr std::string_view link_advice =
    "`posthorn links` lists shovels and federation links, and set_parameter creates them";
constexpr std::string_view built_in = "there are no plugins: `posthorn plugins list` shows what is built in";
constexpr auto advices = std::to_array<translation>(
    {{"stop", "stop the process with systemctl stop posthorn; stop_app stops the node but keeps the process"},
     {"shutdown",
      "stop the process with systemctl stop posthorn; stop_app stops the node but keeps the process"},
     {"change_cluster_node_type", "every node stores its data on disk"},
     {"force_boot", "a member starts without the others, and joins them when they are back"},
     {"rotate_logs", "the log goes to standard error: journald or your log collector rotates it"},
     {"set_log_level",
      "use posthornd --log-level, or change log.level in the configuration file and send SIGHUP"},
     {"set_vm_memory_high_watermark",
      "use the setting memory.high_watermark: posthornd --memory-high-watermark"},
     {"set_disk_free_limit", "use the setting store.disk_free_min: posthornd --store-disk-free-min"},
     {"list_stream_connections", no_stream_protocol},
     {"list_stream_consumers", no_stream_protocol},
     {"list_stream_publishers", no_stream_protocol},
     {"enable", built_in},
     {"disable", built_in},
     {"is_enabled", built_in},
     {"shovels", link_advice},
     {"federation", link_advice},
     {"feature_flags", "list_feature_flags shows them; all are enabled"},
     {"log_tail", "the log goes to standard error: journalctl -u posthorn -n 50"},
     {"log_tail_stream", "the log goes to standard error: journalctl -u posthorn -f"},
     {"consume_event_stream", "bind a queue to the exchange amq.rabbitmq.event, and consume from it"},
     {"message_size_stats", "/metrics has the histogram rabbitmq_message_size_bytes"},
     {"maybe_stuck", "posthorn status lists the actors that are stuck"},
     {"list_policies_that_match", "posthorn list queues --policies shows which apply"},
     {"reclaim_quorum_memory", "a node releases memory automatically"},
     {"restart_stream", "use posthorn actors restart /vhosts/VHOST/queues/NAME"},
     {"stream_status", "posthorn list queues --streams shows offsets, segments and lag"},
     {"peek", "posthorn messages list QUEUE shows messages without consuming them"},
     {"set_qos", "each consumer sets its own prefetch, with basic.qos"},
     {"eval", "Posthorn does not run on Erlang"}});

// These read themselves which node is meant, and how long they may wait: rabbitmqctl_nodes.hpp.
constexpr auto node_verbs = std::to_array<std::string_view>({"stop_app",
                                                             "start_app",
                                                             "reset",
                                                             "force_reset",
                                                             "join_cluster",
                                                             "forget_cluster_node",
                                                             "await_online_nodes",
                                                             "await_online_quorum_plus_one",
                                                             "transfer_leadership",
                                                             "grow",
                                                             "shrink",
                                                             "add_member",
                                                             "delete_member",
                                                             "add_replica",
                                                             "delete_replica",
                                                             "rebalance",
                                                             "drain",
                                                             "revive",
                                                             "post_upgrade",
                                                             "await_online_synchronized_mirror",
                                                             "wait"});

// These options have a value, and may stand before the command.
constexpr auto with_value = std::to_array<std::string_view>(
    {"--url", "--user", "--password", "--password-file", "--token-file", "--ca", "--key", "--certificate",
     "--data-dir", "-n", "--node", "-t", "--timeout", "--erlang-cookie", "-p", "--vhost", "--formatter"});

// No argument of a process can contain this byte.
constexpr char literal_mark = '\0';

template <class All>
bool has(const All& all, std::string_view word) {
  return std::find(all.begin(), all.end(), word) != all.end();
}

bool is_list_command(std::string_view word) {
  return word.starts_with("list_") || word == "shovel_status" || word == "federation_status";
}

// Where the command stands; the end: there is none.
std::size_t command_in(const std::vector<std::string>& arguments) {
  for (std::size_t i = 0; i < arguments.size(); ++i) {
    if (!arguments[i].starts_with('-')) return i;
    if (has(with_value, arguments[i])) ++i;
  }
  return arguments.size();
}

// `list connections user state`, as rabbitmqadmin has it. `list queues` without columns and format is a command of our own.
bool lists_otherwise(const std::vector<std::string>& arguments, std::size_t at) {
  constexpr std::array<std::string_view, 16> kinds = {"nodes",
                                                      "exchanges",
                                                      "bindings",
                                                      "connections",
                                                      "channels",
                                                      "consumers",
                                                      "users",
                                                      "vhosts",
                                                      "permissions",
                                                      "policies",
                                                      "operator_policies",
                                                      "parameters",
                                                      "global_parameters",
                                                      "shovels",
                                                      "federation_links",
                                                      "federation_upstreams"};
  if (arguments[at] != "queues") return has(kinds, arguments[at]);
  return has(arguments, "--formatter") || (at + 1 < arguments.size() && !arguments[at + 1].starts_with('-'));
}

// Puts our words for theirs, if `all` knows the command that stands there.
template <class All>
bool translate(std::vector<std::string>& arguments, std::size_t at, const All& all) {
  const auto known = std::find_if(all.begin(), all.end(),
                                  [&](const translation& each) { return each.theirs == arguments[at]; });
  if (known == all.end()) return false;
  auto ours = words_of(known->ours);
  const auto place = arguments.erase(arguments.begin() + static_cast<std::ptrdiff_t>(at));
  arguments.insert(place, std::make_move_iterator(ours.begin()), std::make_move_iterator(ours.end()));
  return true;
}

// Appends an option with its value, and moves `at` to the last word that it took.
void take_option(std::vector<std::string>& from, std::size_t& at, std::vector<std::string>& to) {
  const bool has_value = has(with_value, from[at]) && at + 1 < from.size();
  to.push_back(std::move(from[at]));
  if (has_value) to.push_back(std::move(from[++at]));
}

// RabbitMQ's tools take every option anywhere. Here, -n and --timeout move to the front, and the command's own
// options that stand before it move to the end. Options of Erlang's distribution have nothing to change.
std::vector<std::string> own_options(std::vector<std::string> given, bool is_list = false) {
  const auto at = command_in(given);
  const bool is_node_verb = at != given.size() && has(node_verbs, given[at]);
  std::vector<std::string> front, middle, back, unused;
  for (std::size_t i = 0; i < given.size(); ++i) {
    const auto name = given[i].substr(0, given[i].find('='));
    const auto is = [&name](std::initializer_list<std::string_view> names) { return has(names, name); };
    if (!is_list && is({"-s", "--silent"})) given[i] = "--quiet";
    if (!is_list && name == "-p") given[i].replace(0, 2, "--vhost");
    if (is({"-l", "--longnames", "--skip-if-unchanged", "--erlang-cookie"})) {
      take_option(given, i, unused);
    } else if (!is_node_verb && is({"-n", "--node", "-t", "--timeout"})) {
      take_option(given, i, front);
    } else if (i < at && is({"-p", "--vhost", "--formatter", "--no-table-headers"})) {
      take_option(given, i, back);
    } else {
      take_option(given, i, middle);
    }
  }
  front.insert(front.end(), middle.begin(), middle.end());
  front.insert(front.end(), back.begin(), back.end());
  return front;
}

// The first argument of this command becomes the value of --user, so no option may stand between the two.
void put_user_behind_command(std::vector<std::string>& arguments, std::size_t at) {
  const auto command = arguments.begin() + static_cast<std::ptrdiff_t>(at);
  const auto user = command + 1 + static_cast<std::ptrdiff_t>(command_in({command + 1, arguments.end()}));
  if (user != arguments.end()) std::rotate(command + 1, user, user + 1);
}

}  // namespace

std::vector<std::string> with_literals_marked(std::vector<std::string> arguments) {
  bool is_literal = false;
  // CLI11 must not find a command or a list such as "[a,b]" among the arguments of `workers run`.
  const auto at = command_in(arguments);
  const bool marks_all = at != arguments.size() && arguments[at] == "workers";
  for (std::size_t i = 0; i < arguments.size(); ++i) {
    auto& word = arguments[i];
    if (is_literal) {
      if (marks_all || (word.size() > 1 && word.starts_with('-'))) word.insert(word.begin(), literal_mark);
    } else if (word == "--") {
      word = end_of_options;
      is_literal = true;
    } else if (has(with_value, word)) {
      ++i;
    }
  }
  return arguments;
}

std::string without_literal_marks(std::string text) {
  std::erase(text, literal_mark);
  return text;
}

std::vector<std::string> in_own_words(std::vector<std::string> arguments) {
  const auto at = command_in(arguments);
  if (at == arguments.size()) return arguments;
  if (arguments[at] == "help") {
    arguments.erase(arguments.begin() + static_cast<std::ptrdiff_t>(at));
    arguments.emplace_back("--help");
    return in_own_words(std::move(arguments));
  }
  // Tutorials write `amqp publish` and `amqp consume`.
  if (arguments[at] == "amqp" && at + 1 < arguments.size())
    arguments.erase(arguments.begin() + static_cast<std::ptrdiff_t>(at));
  if (arguments[at] == "show" && at + 1 < arguments.size() && arguments[at + 1] == "overview") {
    arguments.erase(arguments.begin() + static_cast<std::ptrdiff_t>(at));
    arguments[at] = "list_overview";
    return arguments;
  }
  if (arguments[at] == "close_all_user_connections") put_user_behind_command(arguments, at);
  if (translate(arguments, at, translations)) return own_options(std::move(arguments));
  if (const bool is_list = is_list_command(arguments[at]); is_list || has(node_verbs, arguments[at])) {
    // Its options may stand before it.
    const auto command = arguments.begin() + static_cast<std::ptrdiff_t>(at);
    std::rotate(arguments.begin(), command, command + 1);
    return own_options(std::move(arguments), is_list);
  }
  if (arguments[at] == "list" && at + 1 < arguments.size() && lists_otherwise(arguments, at + 1)) {
    arguments[at] += '_' + arguments[at + 1];
    arguments.erase(arguments.begin() + static_cast<std::ptrdiff_t>(at) + 1);
    return in_own_words(std::move(arguments));
  }
  const bool is_compat_command = arguments[at].find('_') != std::string::npos;
  return is_compat_command ? own_options(std::move(arguments)) : arguments;
}

std::vector<std::string> arguments_of(std::string_view program, std::vector<std::string> arguments) {
  if (program == "rabbitmqadmin") {
    std::erase(arguments, end_of_options);
    return arguments_of_admin(arguments);
  }
  if (program == "rabbitmq-plugins") {
    const auto verb = command_in(arguments);
    if (verb == arguments.size() || (arguments[verb] != "version" && arguments[verb] != "help"))
      arguments.emplace(arguments.begin() + static_cast<std::ptrdiff_t>(verb), "plugins");
  }
  const auto at = command_in(arguments);
  if (!program.starts_with("rabbitmq") || at == arguments.size()) return arguments;
  const bool is_list = is_list_command(arguments[at]);
  const auto names_whose = [](const std::string& word) {
    return word == "-p" || word == "--global" || word.starts_with("--vhost");
  };
  if (arguments[at] == "close_all_connections" &&
      std::none_of(arguments.begin(), arguments.end(), names_whose))
    arguments.emplace_back("--vhost=/");
  translate(arguments, at, by_their_names);
  return is_list ? arguments : own_options(std::move(arguments));
}

int exit_code_of(std::string_view program, const std::vector<std::string>& arguments, int ours,
                 std::string_view why) {
  if (program == "rabbitmqadmin") return std::min(ours, 1);
  constexpr int wrong_usage = 64, bad_value = 65, no_user = 67, not_so = 69, could_not = 70;
  if (!program.starts_with("rabbitmq") || ours == 0 || ours > 2) return ours;
  const auto at = command_in(arguments);
  if (ours == 2 || at == arguments.size()) return wrong_usage;
  struct rule {
    std::string_view command, reason;  // how the one begins, and a part of the other
    int code;
  };
  constexpr rule rules[] = {{"", "does not let the user", could_not},
                            {"authenticate_user", "", bad_value},
                            {"list_user_", "no user", not_so},
                            {"", "no user", no_user},
                            {"set_", "", not_so},
                            {"clear_", "", not_so},
                            {"check_", "", not_so},
                            {"ping", "", not_so},
                            {"is_", "", not_so},
                            {"wait", "", not_so},
                            {"quorum_status", "", not_so},
                            {"restart_", "", not_so},
                            {"delete_shovel", "", not_so},
                            {"", "the node is stopped", wrong_usage},
                            {"", "give stop_app first", wrong_usage},
                            {"", "no virtual host", bad_value},
                            {"delete_queue", "no queue", wrong_usage},
                            {"", "no queue", bad_value}};
  for (const auto& [command, reason, code] : rules) {
    if (arguments[at].starts_with(command) && why.find(reason) != std::string_view::npos) return code;
  }
  return could_not;
}

std::vector<std::string> translated_words() {
  std::vector<std::string> out;
  for (const auto& each : translations) out.emplace_back(each.theirs);
  return out;
}

std::string advice_about(const std::string& word) {
  const auto known = std::find_if(advices.begin(), advices.end(),
                                  [&](const translation& each) { return each.theirs == word; });
  return known == advices.end() ? std::string{} : std::string{known->ours};
}

}  // namespace posthorn
