// posthorn users, vhosts, permissions, policies, limits, connections and definitions: who may do what on a node, and what
// the rules for its queues. docs/operating/access.md explains them.
#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "base/password_text.hpp"
#include "base/quantity.hpp"
#include "base/typed_text.hpp"
#include "cli/api_request.hpp"
#include "cli/command.hpp"
#include "cli/commands/definitions_upload.hpp"
#include "cli/commands/plans.hpp"
#include "cli/erasure.hpp"
#include "cli/terminal/password_prompt.hpp"
#include "cli/terminal/text_table.hpp"
#include "cli/usage_error.hpp"
#include "node/private_file.hpp"

#include <CLI/CLI.hpp>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>
#include <boost/json/value_from.hpp>

#include <algorithm>
#include <array>
#include <iostream>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {
namespace {

namespace json = boost::json;

struct access_options {
  std::string vhost = "/", name, password, description, queue_type, configure, write, read, exchange, limited;
  std::string pattern, definition, apply_to = "all", limit, reason, file, permission, resource, routing_key;
  std::vector<std::string> tags;
  std::int64_t priority = 0, value = 0;
  bool of_operator = false, has_vhost = false, has_user = false, if_exists = false, if_missing = false;
  bool lists_each = false, is_hashed = false, is_global = false;
  bool is_plan = false;
  bool has_password = false, is_empty_none = false;
};
using options_ptr = std::shared_ptr<access_options>;

json::string text_of(const std::string& text) { return json::string(text.data(), text.size()); }

// --- groups of commands ---------------------------------------------------------------------------------------------

class group {
public:
  group(CLI::App& app, command_context& context, const char* name, const char* help)
      : context_{context}, app_{app.add_subcommand(name, help)} {
    app_->require_subcommand(1);
    app_->fallthrough();
  }

  struct command {
    CLI::App* app;
    options_ptr options;

    command& needs(const char* name, std::string access_options::*to, const char* help) {
      app->add_option(name, *options.*to, help)->required()->option_text(" ");
      return *this;
    }
    command& takes(const char* name, std::string access_options::*to, const char* help) {
      app->add_option(name, *options.*to, help)->option_text(name[0] == '-' ? "TEXT" : " ");
      return *this;
    }
    command& of_operator() {
      app->add_flag("--operator", options->of_operator, "Use operator policies, which cap other policies");
      return *this;
    }
    command& with_plan() {
      app->add_flag("--plan", options->is_plan, "Dry run: show which queues would change, and how");
      return *this;
    }
    command& with_yes(command_context& context) {
      add_yes_flag(*app, context);
      return *this;
    }
    command& if_there() {
      app->add_flag("--if-exists", options->if_exists, "Succeed if it does not exist");
      return *this;
    }
    command& in_vhost(bool must = false) {
      auto* option =
          app->add_option("--vhost", options->vhost, must ? "The virtual host" : "The virtual host (/)");
      option->option_text("NAME");
      option->each([o = options.get()](const std::string&) { o->has_vhost = true; });
      return *this;
    }
  };

  template <class Run>
  command add(const char* name, const char* help, Run run) {
    command made{app_->add_subcommand(name, help), std::make_shared<access_options>()};
    made.app->fallthrough();
    made.app->callback([&context = context_, options = made.options, run] {
      context.action = [&context, options, run] { return run(context, *options); };
    });
    return made;
  }

private:
  command_context& context_;
  CLI::App* app_;
};

// Other users of the machine see what stands on a command line. So a password may come in on standard input.
result<std::string> password_of(const access_options& o) {
  if (o.password.empty()) return new_password(o.name);
  if (const auto fault = password_fault(o.password)) return refused("the password cannot be used: " + *fault);
  return o.password;
}

constexpr std::array<std::string_view, 5> known_tags{"administrator", "monitoring", "management",
                                                     "policymaker", "impersonator"};

// However they were separated. What the node does not know may mean something to somebody, and is told.
json::array tags_of(const command_context& c, const access_options& o) {
  json::array out;
  for (const auto& given : o.tags) {
    for (const auto& tag : words_of(given)) {
      if (std::find(known_tags.begin(), known_tags.end(), tag) == known_tags.end()) {
        const auto near = closest_word(tag, {known_tags.begin(), known_tags.end()});
        c.err << "posthorn: warning: the tag '" << printable(tag) << "' grants no access"
              << (near.empty() ? "" : ": did you mean '" + std::string{near} + "'?") << '\n';
      }
      out.push_back(text_of(tag));
    }
  }
  return out;
}

exit_code put_user(const command_context& c, const access_options& o, bool is_new) {
  // With an empty password, rabbitmqctl makes a user who can log in only by a certificate.
  const bool has_none = o.is_empty_none && o.has_password && o.password.empty();
  const auto password = has_none ? result<std::string>{std::string{}} : password_of(o);
  if (!password) {
    c.err << "posthorn: " << printable(password.error().text) << '\n';
    return exit_code::wrong_usage;
  }
  if (password->starts_with(' ') || password->ends_with(' ')) {
    c.err << "posthorn: warning: the password starts or ends with a space, which counts as part of it\n";
  }
  json::object body;
  body[o.is_hashed || has_none ? "password_hash" : "password"] = text_of(*password);
  if (is_new) body["tags"] = tags_of(c, o);
  return order(c, "PUT", "/api/users/" + percent_encoded(o.name) + (is_new ? "?if-new" : "?if-present"), body,
               is_new ? "added user " + o.name + ": grant permissions with `posthorn permissions set`"
                      : "user " + o.name + " has a new password");
}

exit_code set_tags(const command_context& c, const access_options& o) {
  return order(c, "PUT", "/api/users/" + percent_encoded(o.name) + "?if-present",
               json::object{{"tags", tags_of(c, o)}}, "user " + o.name + " has new tags");
}

exit_code check_user(const command_context& c, const access_options& o) {
  const auto password = !o.password.empty()     ? result<std::string>{o.password}
                        : has_somebody_to_ask() ? ask_for_password("Password for " + o.name + ": ")
                                                : password_in_line(std::cin);
  if (!password) return c.fail(password.error());
  auto as_that_user = c.access;
  as_that_user.data_dir.clear();
  as_that_user.user = o.name;
  as_that_user.password = *password;
  const auto answer = http_get(as_that_user, "/api/whoami");
  if (!answer) return c.fail(answer.error());
  // Whoever has none of the tags that this API asks for is known all the same.
  const bool is_right =
      answer->status == 200 ||
      text_at(parse_json(answer->body).value, "reason").starts_with("not allowed: the user has");
  if (!is_right) return c.fail(refused("user " + o.name + " cannot log in with this password"));
  if (!c.is_quiet) c.out << "the password is correct\n";
  return exit_code::ok;
}

void take_new_password(group::command& to) {
  to.takes("PASSWORD", &access_options::password, "If omitted: prompted for, or read from standard input");
  to.app->get_option("PASSWORD")->each([o = to.options.get()](const std::string&) {
    o->has_password = true;
  });
  to.app->add_flag("--empty-is-none", to.options->is_empty_none)->group("");
}

void add_users(CLI::App& app, command_context& context) {
  group users{app, context, "users", "Manage users, passwords and tags"};
  users.add("list", "List users and their tags", [](const command_context& c, const access_options&) {
    return list(c, "/api/users", {{"NAME", "name"}, {"TAGS", "tags"}, {"LIMITS", "limits"}});
  });
  const auto with_tags = [](group::command& to, const char* name, bool must) {
    auto* option = to.app->add_option(name, to.options->tags,
                                      "administrator, monitoring, policymaker,\nmanagement, impersonator");
    option->delimiter(',')->option_text(must ? " " : "A,B");
    if (must) option->expected(0, -1);
  };
  auto added =
      users.add("add", "Add a user, without any permissions",
                [](const command_context& c, const access_options& o) { return put_user(c, o, true); });
  added.needs("NAME", &access_options::name, "User name");
  take_new_password(added);
  added.app->add_flag("--pre-hashed-password", added.options->is_hashed,
                      "PASSWORD is a salted SHA-256, in Base64");
  with_tags(added, "--tags", false);
  auto changed =
      users.add("password", "Change a user's password",
                [](const command_context& c, const access_options& o) { return put_user(c, o, false); });
  changed.needs("NAME", &access_options::name, "User name");
  take_new_password(changed);
  auto tagged = users.add("tags", "Replace a user's tags; give none to clear them", set_tags);
  tagged.needs("NAME", &access_options::name, "User name");
  with_tags(tagged, "TAGS", true);
  users
      .add("delete", "Delete a user, its permissions and its connections",
           [](const command_context& c, const access_options& o) {
             return order_to_delete(c, "/api/users/" + percent_encoded(o.name), "deleted user " + o.name,
                                    o.if_exists);
           })
      .if_there()
      .needs("NAME", &access_options::name, "User name");
  users.add("check", "Check a user's password", check_user)
      .needs("NAME", &access_options::name, "User name")
      .takes("PASSWORD", &access_options::password, "If omitted: prompted for, or read from standard input");
}

exit_code trace(const command_context& c, const std::string& vhost, bool is_on) {
  return order(c, "PUT", "/api/vhosts/" + percent_encoded(vhost), json::object{{"tracing", is_on}},
               is_on
                   ? "tracing is on: messages in " + vhost + " are copied to its exchange amq.rabbitmq.trace"
                   : "tracing is off in " + vhost);
}

exit_code delete_vhost_of(const command_context& c, const access_options& o) {
  if (const auto may = confirm_loss(c, [&] { return loss_of_vhost(c.access, o.name); }); !may)
    return c.fail(may.error());
  return order_to_delete(c, "/api/vhosts/" + percent_encoded(o.name), "deleted virtual host " + o.name,
                         o.if_exists);
}

void add_vhosts(CLI::App& app, command_context& context) {
  group vhosts{app, context, "vhosts", "Manage virtual hosts"};
  vhosts.add("list", "List virtual hosts", [](const command_context& c, const access_options&) {
    return list(c, "/api/vhosts",
                {{"NAME", "name"}, {"DESCRIPTION", "description"}, {"DEFAULT TYPE", "default_queue_type"}});
  });
  auto added = vhosts.add("add", "Add a virtual host", [](const command_context& c, const access_options& o) {
    json::object body;
    if (!o.tags.empty()) body["tags"] = json::value_from(o.tags);
    if (!o.description.empty()) body["description"] = text_of(o.description);
    if (!o.queue_type.empty()) body["default_queue_type"] = text_of(o.queue_type);
    const auto path = "/api/vhosts/" + percent_encoded(o.name);
    if (o.if_missing) {
      const auto there = http_get(c.access, path);
      if (there && there->status == 200) {
        if (!c.is_quiet) c.out << "virtual host " << printable(o.name) << " already exists\n";
        return exit_code::ok;
      }
    }
    return order(c, "PUT", path + "?if-new", body, "added virtual host " + o.name);
  });
  added.needs("NAME", &access_options::name, "Virtual host name")
      .takes("--description", &access_options::description, "Free-form description")
      .takes("--default-queue-type", &access_options::queue_type, "classic, quorum or stream");
  added.app->add_flag("--if-missing", added.options->if_missing,
                      "Succeed without changes if it already exists");
  added.app->add_option("--tags", added.options->tags, "Free-form tags")->delimiter(',')->option_text("A,B");
  vhosts.add("delete", "Delete a virtual host with its messages; asks first", delete_vhost_of)
      .with_yes(context)
      .if_there()
      .needs("NAME", &access_options::name, "Virtual host name");
  vhosts
      .add("trace", "Copy all its messages to amq.rabbitmq.trace",
           [](const command_context& c, const access_options& o) { return trace(c, o.vhost, true); })
      .in_vhost();
  vhosts
      .add("trace-off", "Stop copying messages to amq.rabbitmq.trace",
           [](const command_context& c, const access_options& o) { return trace(c, o.vhost, false); })
      .in_vhost();
}

std::string permission_path(const char* kind, const access_options& o) {
  return std::string{"/api/"} + kind + '/' + percent_encoded(o.vhost) + '/' + percent_encoded(o.name);
}

void add_permission_check(group& permissions) {
  permissions
      .add("check", "Check a permission and show the deciding pattern",
           [](const command_context& c, const access_options& o) {
             const auto key = o.routing_key.empty() ? "" : "&routing_key=" + percent_encoded(o.routing_key);
             return show_permission_plan(c, permission_path("permissions", o) +
                                                "?plan&permission=" + percent_encoded(o.permission) +
                                                "&name=" + percent_encoded(o.resource) + key);
           })
      .in_vhost()
      .needs("USER", &access_options::name, "Who")
      .needs("PERMISSION", &access_options::permission, "configure, write or read")
      .needs("NAME", &access_options::resource, "Queue or exchange name")
      .takes("--routing-key", &access_options::routing_key, "Routing key, for a topic exchange");
}

void add_permissions(CLI::App& app, command_context& context) {
  group permissions{app, context, "permissions", "Manage configure, write and read permissions"};
  permissions.add("list", "List permissions", [](const command_context& c, const access_options&) {
    return list(c, "/api/permissions",
                {{"VHOST", "vhost"},
                 {"USER", "user"},
                 {"CONFIGURE", "configure"},
                 {"WRITE", "write"},
                 {"READ", "read"}});
  });
  permissions
      .add("set", "Set a user's patterns; '' matches nothing, .* all",
           [](const command_context& c, const access_options& o) {
             return order(c, "PUT", permission_path("permissions", o),
                          json::object{{"configure", text_of(o.configure)},
                                       {"write", text_of(o.write)},
                                       {"read", text_of(o.read)}},
                          "user " + o.name + " has permissions in virtual host " + o.vhost);
           })
      .in_vhost()
      .needs("USER", &access_options::name, "Whose")
      .needs("CONFIGURE", &access_options::configure, "Pattern of names it may declare and delete")
      .needs("WRITE", &access_options::write, "Pattern of names it may publish and bind to")
      .needs("READ", &access_options::read, "Pattern of names it may consume and bind from");
  permissions
      .add("clear", "Remove a user's permissions",
           [](const command_context& c, const access_options& o) {
             return order_to_delete(c, permission_path("permissions", o),
                                    "user " + o.name + " has no permissions in virtual host " + o.vhost,
                                    o.if_exists);
           })
      .if_there()
      .in_vhost()
      .needs("USER", &access_options::name, "Whose");
  add_permission_check(permissions);
  permissions.add("list-topic", "List topic permissions",
                  [](const command_context& c, const access_options&) {
                    return list(c, "/api/topic-permissions",
                                {{"VHOST", "vhost"},
                                 {"USER", "user"},
                                 {"EXCHANGE", "exchange"},
                                 {"WRITE", "write"},
                                 {"READ", "read"}});
                  });
  permissions
      .add("set-topic", "Set a user's routing key patterns for an exchange",
           [](const command_context& c, const access_options& o) {
             return order(c, "PUT", permission_path("topic-permissions", o),
                          json::object{{"exchange", text_of(o.exchange)},
                                       {"write", text_of(o.write)},
                                       {"read", text_of(o.read)}},
                          "user " + o.name + " has topic permissions in virtual host " + o.vhost);
           })
      .in_vhost()
      .needs("USER", &access_options::name, "Whose")
      .needs("EXCHANGE", &access_options::exchange, "Topic exchange name")
      .needs("WRITE", &access_options::write, "Pattern of routing keys it may publish with")
      .needs("READ", &access_options::read, "Pattern of routing keys it may bind with");
  permissions
      .add("clear-topic", "Remove a user's topic permissions",
           [](const command_context& c, const access_options& o) {
             json::object body;
             if (!o.exchange.empty()) body["exchange"] = text_of(o.exchange);
             return order_to_delete(
                 c, permission_path("topic-permissions", o),
                 "user " + o.name + " had topic permissions removed in virtual host " + o.vhost, o.if_exists,
                 body);
           })
      .if_there()
      .in_vhost()
      .needs("USER", &access_options::name, "Whose")
      .takes("EXCHANGE", &access_options::exchange, "Only for this exchange");
}

std::string policies_path(const access_options& o) {
  return o.of_operator ? "/api/operator-policies" : "/api/policies";
}
std::string policy_path(const access_options& o) {
  return policies_path(o) + '/' + percent_encoded(o.vhost) + '/' + percent_encoded(o.name);
}

// The next policy that matches applies instead, and may have lower limits.
exit_code clear_policy_of(const command_context& c, const access_options& o) {
  if (o.is_plan) return show_policy_plan(c, "DELETE", policy_path(o), "");
  if (const auto may = confirm_loss(c,
                                    [&] {
                                      return loss_of_policies(c.access, {"DELETE", policy_path(o) + "?plan"});
                                    });
      !may)
    return c.fail(may.error());
  return order_to_delete(c, policy_path(o), "deleted policy " + o.name + " of virtual host " + o.vhost,
                         o.if_exists);
}

void add_policies(CLI::App& app, command_context& context) {
  group policies{app, context, "policies", "Apply settings to queues and exchanges by pattern"};
  policies
      .add("list", "List policies",
           [](const command_context& c, const access_options& o) {
             const auto which = o.has_vhost ? '/' + percent_encoded(o.vhost) : std::string{};
             return list(c, policies_path(o) + which,
                         {{"VHOST", "vhost"},
                          {"NAME", "name"},
                          {"PATTERN", "pattern"},
                          {"APPLY TO", "apply-to"},
                          {"PRIORITY", "priority"},
                          {"DEFINITION", "definition"}});
           })
      .in_vhost(true)
      .of_operator();
  auto set = policies.add("set", "Set a policy", [](const command_context& c, const access_options& o) {
    auto definition = parse_json(o.definition).value;
    if (!definition.is_object()) {
      c.err << "posthorn: the definition must be a JSON object, such as '{\"max-length\": 1000}'\n";
      return exit_code::wrong_usage;
    }
    const json::object body{{"pattern", text_of(o.pattern)},
                            {"definition", std::move(definition)},
                            {"priority", o.priority},
                            {"apply-to", text_of(o.apply_to)}};
    if (o.is_plan) return show_policy_plan(c, "PUT", policy_path(o), json::serialize(body));
    const http_order plan{"PUT", policy_path(o) + "?plan", json::serialize(body)};
    if (const auto may = confirm_loss(c, [&] { return loss_of_policies(c.access, plan); }); !may)
      return c.fail(may.error());
    return order(c, "PUT", policy_path(o), body, "set policy " + o.name + " in virtual host " + o.vhost);
  });
  set.in_vhost()
      .needs("NAME", &access_options::name, "Policy name")
      .needs("PATTERN", &access_options::pattern, "Pattern of queue and exchange names to match")
      .needs("DEFINITION", &access_options::definition, "JSON, such as '{\"max-length\": 1000}'")
      .takes("--apply-to", &access_options::apply_to,
             "all, queues, classic_queues, quorum_queues,\nstreams, exchanges")
      .with_plan()
      .with_yes(context)
      .of_operator();
  set.app->add_option("--priority", set.options->priority, "The matching policy with the highest wins (0)")
      ->option_text("N");
  policies.add("clear", "Delete a policy", clear_policy_of)
      .with_yes(context)
      .if_there()
      .in_vhost()
      .needs("NAME", &access_options::name, "Policy name")
      .of_operator()
      .with_plan();
}

// A limit belongs to a virtual host or to a user, but not to both.
template <class Run>
exit_code with_limited(const command_context& c, const access_options& o, Run run) {
  if (o.has_vhost == o.has_user) {
    c.err << "posthorn: specify either --vhost NAME or --user NAME\n";
    return exit_code::wrong_usage;
  }
  return run((o.has_vhost ? "/api/vhost-limits/" + percent_encoded(o.vhost)
                          : "/api/user-limits/" + percent_encoded(o.limited)) +
             '/' + percent_encoded(o.limit));
}

void of_user(group::command& to, const char* help) {
  auto* option = to.app->add_option("--user", to.options->limited, help);
  option->option_text("NAME");
  option->each([o = to.options.get()](const std::string&) { o->has_user = true; });
}

void add_limits(CLI::App& app, command_context& context) {
  group limits{app, context, "limits", "Limit connections, channels and queues; set quotas"};
  auto listing = limits.add("list", "List the limits of virtual hosts and users",
                            [](const command_context& c, const access_options&) {
                              const auto first = list(
                                  c, "/api/vhost-limits",
                                  {{"VHOST", "vhost"}, {"LIMITS", "value"}, {"USED BYTES", "used_bytes"}});
                              if (first != exit_code::ok) return first;
                              return list(c, "/api/user-limits", {{"USER", "user"}, {"LIMITS", "value"}});
                            });
  auto set = limits.add(
      "set", "Set a limit; -1 means no limit", [](const command_context& c, const access_options& o) {
        return with_limited(c, o, [&](const std::string& path) {
          return order(c, "PUT", path, json::object{{"value", o.value}}, "set the limit " + o.limit);
        });
      });
  set.in_vhost(true).needs("LIMIT", &access_options::limit,
                           "max-connections, max-queues, quota-bytes,\n"
                           "quota-rate; for users also max-channels");
  const auto in_bytes = [o = set.options.get()](const std::string& text) {
    const auto size = o->limit == "quota-bytes" ? size_from(text) : std::nullopt;
    return size ? std::to_string(*size) : text;
  };
  set.app->add_option("NUMBER", set.options->value, "A number, or a size such as 10GiB; -1: no limit")
      ->transform(in_bytes)
      ->required()
      ->option_text(" ");
  of_user(set, "The user");
  auto clear = limits.add("clear", "Remove a limit", [](const command_context& c, const access_options& o) {
    return with_limited(c, o, [&](const std::string& path) {
      return order(c, "DELETE", path, std::nullopt, "cleared the limit " + o.limit);
    });
  });
  clear.in_vhost(true).needs("LIMIT", &access_options::limit, "Limit name, as for `limits set`");
  of_user(clear, "The user");
}

exit_code close_everywhere(const command_context& c, const std::string& reason) {
  const auto vhosts = http_get_list(c.access, "/api/vhosts?columns=name");
  if (!vhosts) return c.fail(vhosts.error());
  for (const auto& each : *vhosts) {
    const auto name = text_at(each, "name");
    const auto code = order(c, "DELETE", "/api/connections/vhost/" + percent_encoded(name), std::nullopt,
                            "closing the connections of " + name, reason);
    if (code != exit_code::ok) return code;
  }
  return exit_code::ok;
}

void add_connections(CLI::App& app, command_context& context) {
  group connections{app, context, "connections", "Close client connections"};
  auto close = connections.add("close", "Close all connections of a virtual host or user",
                               [](const command_context& c, const access_options& o) {
                                 if (o.is_global && !o.has_vhost && !o.has_user)
                                   return close_everywhere(c, o.reason);
                                 if (o.is_global || o.has_vhost == o.has_user) {
                                   c.err
                                       << "posthorn: specify one of --vhost NAME, --user NAME or --global\n";
                                   return exit_code::wrong_usage;
                                 }
                                 const auto path = o.has_vhost ? "vhost/" + percent_encoded(o.vhost)
                                                               : "username/" + percent_encoded(o.limited);
                                 return order(c, "DELETE", "/api/connections/" + path, std::nullopt,
                                              "closing the connections", o.reason);
                               });
  close.in_vhost(true).needs("REASON", &access_options::reason, "Reason sent to the clients");
  of_user(close, "The user");
  close.app->add_flag("--global", close.options->is_global, "Close the connections of all virtual hosts");
}

exit_code export_definitions(const command_context& c, const access_options& o) {
  const auto path = "/api/definitions" + (o.has_vhost ? '/' + percent_encoded(o.vhost) : std::string{});
  const auto body = http_get_ok(c.access, path, std::chrono::seconds{30});
  if (!body) return c.fail(body.error());
  if (o.file.empty() || o.file == "-") {
    c.out << *body << '\n';
    return exit_code::ok;
  }
  if (const auto written = write_private_file(o.file, *body + '\n'); !written) return c.fail(written.error());
  if (!c.is_json)
    c.out << "wrote " << printable(o.file) << "; it contains password hashes: keep it private\n";
  return exit_code::ok;
}

exit_code read_definitions(const command_context& c, const access_options& o) {
  if (o.file.empty() && has_somebody_to_ask()) {
    c.err << "posthorn: FILE is required, or definitions on standard input\n";
    return exit_code::wrong_usage;
  }
  return send_definitions(c, o.file.empty() ? "-" : o.file,
                          o.has_vhost ? std::optional{o.vhost} : std::nullopt, o.lists_each);
}

void add_definitions(CLI::App& app, command_context& context) {
  group definitions{app, context, "definitions", "Export or import definitions in RabbitMQ's format"};
  auto exporting =
      definitions.add("export", "Export users, virtual hosts, queues, bindings, etc.", export_definitions)
          .in_vhost(true)
          .takes("FILE", &access_options::file, "Output file (standard output)");
  auto reading =
      definitions.add("import", "Import a definitions file; other objects are kept", read_definitions)
          .with_yes(context)
          .in_vhost(true)
          .takes("FILE", &access_options::file, "A RabbitMQ or Posthorn export; -: standard input");
  for (auto* const command : {exporting.app, reading.app})
    command->add_option("--format")->check(CLI::IsMember({"json"}))->group("");
  reading.app->add_flag("--each", reading.options->lists_each, "Print the result for each object");
}

}  // namespace

void add_administration(CLI::App& app, command_context& context) {
  add_users(app, context);
  add_vhosts(app, context);
  add_permissions(app, context);
  add_policies(app, context);
  add_limits(app, context);
  add_connections(app, context);
  add_definitions(app, context);
}

}  // namespace posthorn
