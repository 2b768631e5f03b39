// Commands of rabbitmqctl that set-up scripts use, and that have no counterpart among Posthorn's own:
//
//   rabbitmqctl wait --pid 1 --timeout 60
//   rabbitmqctl set_permissions_globally app '.*' '.*' '.*'
#include "base/answer_field.hpp"
#include "base/readable_text.hpp"
#include "base/typed_text.hpp"
#include "cli/api_request.hpp"
#include "cli/rabbitmq/feature_flags.hpp"
#include "cli/rabbitmq/rabbitmqctl_nodes.hpp"
#include "cli/verb.hpp"

#include <CLI/CLI.hpp>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>
#include <boost/json/value_from.hpp>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <fstream>
#include <optional>
#include <string>

namespace posthorn {
namespace {

struct setup_words {
  std::string name, configure, write, read;
  std::optional<std::string> description, tags, queue_type;
};

// Sends no signal. A process of another user exists, too.
bool has_process_ended(unsigned pid) {
  return pid != 0 && ::kill(static_cast<pid_t>(pid), 0) != 0 && errno == ESRCH;
}

// The node writes no pid file, so a file that is missing is no reason to wait.
exit_code wait_for_start(const command_context& context, const node_words& given) {
  auto pid = given.count;
  if (pid == 0) std::ifstream{given.choice} >> pid;
  bool has_ended = false;
  const auto started = wait_for_node(given.seconds, [&]() -> result<void> {
    const auto state = http_get_ok(context.access, "/healthz");
    has_ended = !state && has_process_ended(pid);
    return state || has_ended ? result<void>{} : state.error();
  });
  if (!started) return context.fail(started.error());
  if (has_ended)
    return context.fail({errc::unreachable, "the process " + std::to_string(pid) + " is not running"});
  if (const auto meant = check_named_node(context, command_reach::node); !meant)
    return context.fail(meant.error());
  return tell_outcome(context, "the node is running");
}

exit_code clear_password_of(const command_context& context, const setup_words& given) {
  return order(context, "PUT", "/api/users/" + percent_encoded(given.name) + "?if-present",
               boost::json::object{{"password_hash", ""}}, "user " + given.name + " has no password");
}

exit_code permit_everywhere(const command_context& context, const setup_words& given) {
  const auto vhosts = http_get_list(context.access, "/api/vhosts?columns=name");
  if (!vhosts) return context.fail(vhosts.error());
  const auto body = boost::json::serialize(
      boost::json::object{{"configure", given.configure}, {"write", given.write}, {"read", given.read}});
  for (const auto& each : *vhosts) {
    const auto path =
        "/api/permissions/" + percent_encoded(text_at(each, "name")) + '/' + percent_encoded(given.name);
    if (const auto set = http_order_ok(context.access, {"PUT", path, body}); !set)
      return context.fail(set.error());
  }
  return tell_outcome(context, "user " + given.name + " has permissions in every virtual host");
}

exit_code update_vhost(const command_context& context, const setup_words& given) {
  const auto path = "/api/vhosts/" + percent_encoded(given.name);
  // The PUT would create a virtual host that is missing.
  if (const auto there = http_get_ok(context.access, path); !there) return context.fail(there.error());
  boost::json::object body;
  if (given.description) body["description"] = *given.description;
  if (given.tags) body["tags"] = boost::json::value_from(words_of(*given.tags));
  if (given.queue_type) body["default_queue_type"] = *given.queue_type;
  return order(context, "PUT", path, body, "updated virtual host " + given.name);
}

exit_code enable_flag(const command_context& context, const setup_words& given) {
  const auto flags = compat_feature_flags();
  if (given.name != "all" && std::none_of(flags.begin(), flags.end(), [&](const auto& one) {
        return text_at(one, "name") == given.name;
      }))
    return context.fail(
        refused("there is no feature flag " + in_quotes(given.name) + ": see list_feature_flags"));
  return order(context, "PUT", "/api/feature-flags/" + percent_encoded(given.name) + "/enable",
               boost::json::object{}, "all feature flags are enabled");
}

}  // namespace

void add_rabbitmqctl_setup(CLI::App& app, command_context& context) {
  const auto [wait, awaited] = add_node_verb(
      app, context, "wait", "Wait until the node is ready or its process exits", wait_for_start);
  wait->add_option("PIDFILE", awaited->choice, "File with the process id, if it exists")->option_text(" ");
  wait->add_option("-P,--pid", awaited->count, "Process id of the node")->option_text("PID");

  const auto add = [&](const char* name, const char* what, decltype(&enable_flag) run) {
    const auto made = add_verb(app, context, name, "Compatible with rabbitmqctl", run);
    made.first->group("");
    made.first->add_option(what, made.second->name)->required()->option_text(" ");
    return made;
  };
  add("clear_password", "USER", clear_password_of);
  add("enable_feature_flag", "FLAG", enable_flag).first->add_flag("--opt-in,--experimental")->group("");

  const auto [permit, permitted] = add("set_permissions_globally", "USER", permit_everywhere);
  permit->add_option("CONFIGURE", permitted->configure)->required()->option_text(" ");
  permit->add_option("WRITE", permitted->write)->required()->option_text(" ");
  permit->add_option("READ", permitted->read)->required()->option_text(" ");

  const auto update = add("update_vhost_metadata", "VHOST", update_vhost);
  const auto take = [&update](const char* name, std::optional<std::string>& to) {
    update.first->add_option_function<std::string>(name, [&to](const std::string& value) { to = value; });
  };
  take("--description", update.second->description);
  take("--tags", update.second->tags);
  take("--default-queue-type", update.second->queue_type);
}

}  // namespace posthorn
