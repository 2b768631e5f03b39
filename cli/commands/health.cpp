// posthorn health: whether a node serves clients, for containers and scripts that have no user.
#include "cli/command.hpp"
#include "cli/rabbitmq/rabbitmqctl_nodes.hpp"
#include "cli/terminal/terminal.hpp"

#include <CLI/CLI.hpp>

#include <chrono>
#include <memory>
#include <sstream>
#include <string>
#include <thread>

namespace posthorn {
namespace {

exit_code health(const command_context& context, std::chrono::seconds wait_max) {
  if (context.access.timeout && wait_max.count() > 0) wait_max = *context.access.timeout;
  const auto end = std::chrono::steady_clock::now() + wait_max;
  auto answer = http_get(context.access, "/healthz");
  while ((!answer || answer->status != 200) && std::chrono::steady_clock::now() < end) {
    std::this_thread::sleep_for(std::chrono::milliseconds{100});  // how often a node that starts is asked
    answer = http_get(context.access, "/healthz");
  }
  if (!answer) return context.fail(answer.error());
  const bool is_healthy = answer->status == 200;
  // A node that starts cannot tell its name yet, so -n is checked after the wait.
  if (const auto meant = is_healthy ? check_named_node(context, command_reach::node) : result<void>{}; !meant)
    return context.fail(meant.error());
  if (is_healthy && wait_max.count() > 0 && context.is_quiet) return exit_code::ok;
  std::istringstream lines{answer->body};
  for (std::string line; std::getline(lines, line);) context.out << printable(line) << '\n';
  return is_healthy ? exit_code::ok : exit_code::check_failed;
}

}  // namespace

void add_health(CLI::App& app, command_context& context) {
  auto* command = app.add_subcommand("health", "Check that the node serves clients; needs no login");
  const auto wait_max = std::make_shared<unsigned>(0);
  command->add_option("--wait", *wait_max, "Wait up to this long for it to become healthy")
      ->option_text("SECONDS")
      ->check(CLI::Range(0U, 86400U));
  command->callback([&context, wait_max] {
    context.action = [&context, wait_max] { return health(context, std::chrono::seconds{*wait_max}); };
  });
}

}  // namespace posthorn
