// RabbitMQ's tools call a node `rabbit@HOST`. These functions resolve such a name to a Posthorn node, and add
// the options that all of those tools' cluster commands share.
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

// `rabbit@mq1` and `mq1` become `mq1:25672`. An explicit port is kept.
[[nodiscard]] std::string cluster_address_of(std::string_view node);

// Searches the `nodes` of /api/cluster for the one named `given`, or whose name or address matches
// `rabbit@HOST`. Returns its name.
[[nodiscard]] result<std::string> member_called(const boost::json::array& nodes, std::string_view given);

// Returns true if `-n given` means the node that has this name.
[[nodiscard]] bool means_node(std::string_view name, std::string_view given);

// A command applies either to the node that receives it, or equally to every member of a cluster.
enum class command_reach : std::uint8_t { node, cluster };

// Fails if `-n` names a node other than the one that would receive the request. For a cluster-wide command,
// it may also name any running member.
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

// Returns the name of the node at --url. Fails if `-n` names another node: a reset must not hit the wrong
// one.
[[nodiscard]] result<std::string> check_asked_node(const command_context& context);

// Polls `why_not` until it succeeds. On timeout, returns its last error.
[[nodiscard]] result<void> wait_for_node(unsigned seconds, const std::function<result<void>()>& why_not);

// Prints the result of a command, unless the output is quiet.
exit_code tell_outcome(const command_context& context, const std::string& words);

}  // namespace posthorn
