#include "cli/rabbitmq/rabbitmqctl_nodes.hpp"

#include "base/answer_field.hpp"
#include "base/readable_text.hpp"
#include "cli/own_node.hpp"

#include <CLI/CLI.hpp>

#include <algorithm>
#include <chrono>
#include <memory>
#include <thread>
#include <vector>

namespace posthorn {
namespace {

constexpr std::string_view usual_node_prefix = "rabbit@";

std::string_view behind_at_sign(std::string_view name) { return name.substr(name.find('@') + 1); }

// `hare@mq1` is a second node on its machine, so only the usual prefix stands for whichever node is there.
bool is_node_on_host(std::string_view name, std::string_view given) {
  return given.starts_with(usual_node_prefix) && behind_at_sign(name) == behind_at_sign(given);
}

// `mq1` and `mq1.example.org` are the short and the long name of one host.
bool is_same_host(std::string_view a, std::string_view b) {
  if (a.size() > b.size()) std::swap(a, b);
  return a == b || (a.find('.') == std::string_view::npos && b.starts_with(a) && b[a.size()] == '.');
}

bool has_usual_prefix(std::string_view name) {
  return name.find('@') == std::string_view::npos || name.starts_with("posthorn@") ||
         name.starts_with(usual_node_prefix);
}

bool is_default_node(std::string_view given) {
  return given.empty() || given == "rabbit" || given == "rabbit@localhost";
}

// Scripts write `rabbit@$(hostname)` for the only node of their machine, whatever it is called.
bool is_default_node_of_machine(const command_context& context) {
  return context.named_node.starts_with(usual_node_prefix) && is_url_of_this_machine(context.access.url) &&
         is_this_machine(std::string{behind_at_sign(context.named_node)});
}

// Health checks need no user, and the metrics name the node without one.
result<std::string> name_of_answering_node(const command_context& context) {
  const auto app = http_get_json(context.access, "/api/app");
  if (app) return text_at(*app, "name");
  if (app.error().code != errc::refused) return app.error();
  constexpr std::string_view label = "rabbitmq_node=\"";
  const auto metrics = http_get_ok(context.access, "/metrics");
  const auto at = metrics ? metrics->find(label) : std::string::npos;
  if (at == std::string::npos) return app.error();
  const auto rest = std::string_view{*metrics}.substr(at + label.size());
  return std::string{rest.substr(0, rest.find('"'))};
}

result<void> check_name(const command_context& context, const std::string& name, command_reach reach) {
  const auto& given = context.named_node;
  if (is_default_node(given) || means_node(name, given)) return {};
  const auto cluster = http_get_json(context.access, "/api/cluster");
  const auto members = cluster ? items_at(*cluster, "nodes") : boost::json::array{};
  const auto found = member_called(members, given);
  if (!found && has_usual_prefix(name) && is_default_node_of_machine(context)) return {};
  if (found && reach == command_reach::cluster) {
    const bool runs = std::any_of(members.begin(), members.end(), [&](const auto& one) {
      return text_at(one, "name") == *found && part(one, "running") == true;
    });
    return runs ? result<void>{} : error{errc::unreachable, "the node " + in_quotes(*found) + " is down"};
  }
  if (found && *found == name && has_usual_prefix(name)) return {};
  return refused("the node at " + context.access.url + " is " + in_quotes(name) + ", not " +
                 in_quotes(given) + ": use that node's management port, as in --url http://HOST:15672");
}

}  // namespace

bool means_node(std::string_view name, std::string_view given) {
  if (name == given) return true;
  const auto prefix = given.substr(0, given.find('@'));
  const bool has_prefix = name.starts_with(std::string{prefix} + '@');
  if (prefix == given || behind_at_sign(given) == "localhost") return has_prefix;
  return (has_prefix || (given.starts_with(usual_node_prefix) && has_usual_prefix(name))) &&
         is_same_host(behind_at_sign(name), behind_at_sign(given));
}

std::string cluster_address_of(std::string_view node) {
  const std::string host{behind_at_sign(node)};
  const bool has_port = host.find(':') != std::string::npos && !host.ends_with(']');
  return has_port ? host : host + ":25672";
}

result<std::string> member_called(const boost::json::array& nodes, std::string_view given) {
  std::vector<std::string> found;
  std::string all;
  for (const auto& node : nodes) {
    auto name = text_at(node, "name");
    if (name == given) return name;
    all += (all.empty() ? "" : ", ") + in_quotes(name);
    const auto address = text_at(node, "address");
    const bool is_there =
        address == given || (given.starts_with(usual_node_prefix) && address == cluster_address_of(given));
    if (is_there || is_node_on_host(name, given)) found.push_back(std::move(name));
  }
  if (found.size() == 1) return found.front();
  return refused((found.empty() ? "no member is named " : "several members match ") + in_quotes(given) +
                 ": name one of " + all);
}

std::pair<CLI::Option*, CLI::Option*> add_node_options(CLI::App& command, command_context& context) {
  constexpr unsigned week = 604800;
  auto* const node =
      command.add_option("-n,--node", context.named_node, "Fail unless the node has this name")
          ->option_text("NAME");
  auto* const timeout =
      command
          .add_option_function<unsigned>(
              "-t,--timeout",
              [&context](unsigned given) { context.access.timeout = std::chrono::seconds{given}; },
              "Maximum time to wait (60)")
          ->option_text("SECONDS")
          ->transform([](const std::string& given) {
            return given == "infinity" || given == "-1" ? std::to_string(week) : given;
          })
          ->check(CLI::Range(1U, week));
  return {node, timeout};
}

std::pair<CLI::App*, node_words*> add_node_verb(CLI::App& app, command_context& context, const char* name,
                                                const char* help, node_command run) {
  auto* const command = app.add_subcommand(name, help);
  const auto given = std::make_shared<node_words>();
  command->fallthrough();
  command->group("");
  add_node_options(*command, context);
  command->callback([&context, given, run] {
    context.action = [&context, given, run] {
      if (context.access.timeout) given->seconds = static_cast<unsigned>(context.access.timeout->count());
      return run(context, *given);
    };
  });
  return {command, given.get()};
}

result<void> check_named_node(const command_context& context, command_reach reach) {
  if (is_default_node(context.named_node)) return {};
  const auto name = name_of_answering_node(context);
  return name ? check_name(context, *name, reach) : name.error();
}

result<std::string> check_asked_node(const command_context& context) {
  const auto app = http_get_json(context.access, "/api/app");
  if (!app) return app.error();
  auto name = text_at(*app, "name");
  if (const auto meant = check_name(context, name, command_reach::node); !meant) return meant.error();
  return name;
}

result<void> wait_for_node(unsigned seconds, const std::function<result<void>()>& why_not) {
  const auto end = std::chrono::steady_clock::now() + std::chrono::seconds{seconds};
  for (;;) {
    const auto now = why_not();
    if (now) return {};
    if (std::chrono::steady_clock::now() >= end)
      return overloaded("after " + std::to_string(seconds) + " s: " + now.error().text);
    std::this_thread::sleep_for(std::chrono::milliseconds{100});  // how often the node is asked
  }
}

exit_code tell_outcome(const command_context& context, const std::string& words) {
  if (!context.is_json && !context.is_quiet) context.out << printable(words) << '\n';
  return exit_code::ok;
}

}  // namespace posthorn
