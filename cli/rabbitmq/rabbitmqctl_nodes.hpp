// RabbitMQ's tools call a node `rabbit@HOST`. This finds out which node that is here, and gives their commands for clusters
// the options that all of them have.
//
// Threads   any; the `check_` functions wait for the node.
#pragma once

#include "cli/command.hpp"

#include <boost/json/array.hpp>

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

namespace CLI {
class Option;
}

namespace posthorn {

// `rabbit@mq1` and `mq1` become `mq1:25672`. A port that is given stays.
[[nodiscard]] std::string cluster_address_of(std::string_view node);

// Gives the name of the one among the `nodes` of /api/cluster that is called so, or that `rabbit@HOST` finds by its name or
// its address.
[[nodiscard]] result<std::string> member_called(const boost::json::array& nodes, std::string_view given);

// Returns true if `-n given` means the node that has this name.
[[nodiscard]] bool means_node(std::string_view name, std::string_view given);

// A command is about the node that answers it, or has the same effect on every member of a cluster.
enum class command_reach : std::uint8_t { node, cluster };

// Refuses if `-n` names another node than the one that would answer. For a command that reaches the whole
// cluster, it may also name any member that runs.
[[nodiscard]] result<void> check_named_node(const command_context& context, command_reach reach);

// Adds `-n` and `--timeout`, which fill the context. Returns the two options.
std::pair<CLI::Option*, CLI::Option*> add_node_options(CLI::App& command, command_context& context);

// The arguments of these commands.
struct node_words {
  unsigned seconds = 60;
  std::string node, queue, vhost = "/", choice;
  std::string vhost_pattern = ".*", queue_pattern = ".*";
  unsigned count = 0;
  bool is_forced = false, is_ram = false, is_offline = false;
};

using node_command = exit_code (*)(const command_context&, const node_words&);

// Adds a command that `--help` does not list, with `-n` and `--timeout`.
std::pair<CLI::App*, node_words*> add_node_verb(CLI::App& app, command_context& context, const char* name,
                                                const char* help, node_command run);

// Gives the name of the node at --url, and refuses if `-n` means another: a reset must not hit the wrong one.
[[nodiscard]] result<std::string> check_asked_node(const command_context& context);

// Asks again and again until `why_not` has no objection. The error is the last one, when the time is over.
[[nodiscard]] result<void> wait_for_node(unsigned seconds, const std::function<result<void>()>& why_not);

// Prints what has come of an order, unless nobody wants to hear of it.
exit_code tell_outcome(const command_context& context, const std::string& words);

}  // namespace posthorn
