#include "node/commands/familiar_nodes.hpp"

#include "mailbox/readable_text.hpp"
#include "node/commands/answer_field.hpp"
#include "node/commands/verb.hpp"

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

}  // namespace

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
  return refused((found.empty() ? "no member is called " : "several members could be ") + in_quotes(given) +
                 ": name one of " + all);
}

std::pair<CLI::App*, node_words*> add_node_verb(CLI::App& app, command_context& context, const char* name,
                                                const char* help, node_command run) {
  const auto [command, given] = add_verb(app, context, name, help, run);
  command->group("");
  command->add_option("-n,--node", given->asked, "The node that is meant; --url says where to ask")
      ->option_text("NAME");
  command->add_option("-t,--timeout", given->seconds, "How long to wait at most (60)")
      ->option_text("SECONDS")
      ->check(CLI::Range(1U, 604800U));
  return {command, given};
}

result<std::string> check_asked_node(const command_context& context, const node_words& given) {
  const auto app = http_get_json(context.access, "/api/app");
  if (!app) return app.error();
  auto name = text_at(*app, "name");
  const auto& meant = given.asked;
  if (meant.empty() || meant == name || meant == "rabbit" || meant == "rabbit@localhost" ||
      is_node_on_host(name, meant))
    return name;
  return refused("the node at " + context.access.url + " is " + in_quotes(name) + ", and not " +
                 in_quotes(meant) + ": give that node's management port, as in --url http://HOST:15672");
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
