// These commands tell of a node as rabbitmq-diagnostics and rabbitmq-queues do, for scripts that watch it:
//
//   rabbitmq-diagnostics -q check_port_listener 5672
//   rabbitmq-queues quorum_status -p / orders
#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "base/version.hpp"
#include "cli/api_request.hpp"
#include "cli/command.hpp"
#include "cli/rabbitmq/rabbitmqctl_status.hpp"

#include <CLI/CLI.hpp>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>

#include <algorithm>
#include <array>
#include <iomanip>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {
namespace {

namespace json = boost::json;

struct given_words {
  std::string vhost = "/", word, unit = "weeks", size_unit = "gb", formatter;
  unsigned within = 4;
  bool has_vhost = false, is_across = false;
};

// One of the node's own checks: 0 when all is well, and why not otherwise.
exit_code check(const command_context& context, const std::string& path) {
  const auto answer = http_get(context.access, "/api/health/checks/" + path);
  if (!answer) return context.fail(answer.error());
  const auto body = parse_json(answer->body).value;
  if (answer->status != 200) {
    const auto reason = text_at(body, part(body, "detail").is_string() ? "detail" : "reason");
    return context.fail(refused(reason.empty() ? "status " + std::to_string(answer->status) : reason));
  }
  if (!context.is_quiet) context.out << "ok\n";
  return exit_code::ok;
}

exit_code listeners(const command_context& context, const given_words& given) {
  const auto overview = http_get_json(context.access, "/api/overview");
  if (!overview) return context.fail(overview.error());
  const auto found = compat_listeners(*overview);
  if (context.is_json || given.formatter == "json") {
    context.out << json::serialize(json::object{
                       {"node", text_at(*overview, "node")}, {"result", "ok"}, {"listeners", found}})
                << '\n';
    return exit_code::ok;
  }
  for (const auto& each : found) {
    context.out << "Interface: " << text_at(each, "interface") << ", port: " << number_at(each, "port")
                << ", protocol: " << text_at(each, "protocol") << ", purpose: " << text_at(each, "purpose")
                << '\n';
  }
  return exit_code::ok;
}

exit_code memory_breakdown(const command_context& context, const given_words& given) {
  const auto memory = compat_memory(context);
  if (!memory) return context.fail(memory.error());
  if (context.is_json || given.formatter == "json") {
    context.out << json::serialize(*memory) << '\n';
    return exit_code::ok;
  }
  std::vector<std::pair<std::uint64_t, std::string>> parts;
  std::uint64_t all = 0;
  for (const auto& [name, value] : memory->get_object()) {
    if (!value.is_number()) continue;
    parts.emplace_back(number_at(*memory, name), std::string{std::string_view{name}});
    all += parts.back().first;
  }
  std::sort(parts.rbegin(), parts.rend());
  const double unit = given.size_unit.starts_with('g') ? 1e9 : given.size_unit.starts_with('m') ? 1e6 : 1;
  for (const auto& [bytes, name] : parts) {
    const auto share = all == 0 ? 0.0 : 100.0 * static_cast<double>(bytes) / static_cast<double>(all);
    context.out << name << ": " << std::setprecision(unit == 1 ? 15 : 4) << static_cast<double>(bytes) / unit
                << ' ' << given.size_unit << " (" << std::setprecision(4) << share << "%)\n";
  }
  return exit_code::ok;
}

exit_code quorum_status(const command_context& context, const given_words& given) {
  return list(
      context,
      "/api/queues/quorum/" + percent_encoded(given.vhost) + '/' + percent_encoded(given.word) + "/status",
      {{"NODE", "Node Name"},
       {"STATE", "Raft State"},
       {"MEMBERSHIP", "Membership"},
       {"LAST INDEX", "Last Log Index"},
       {"COMMITTED", "Commit Index"},
       {"TERM", "Term"}});
}

exit_code server_version(const command_context& context, const given_words&) {
  const auto overview = http_get_json(context.access, "/api/overview");
  if (!overview) return context.fail(overview.error());
  context.out << printable(text_at(*overview, "rabbitmq_version")) << '\n';
  return exit_code::ok;
}

exit_code show_environment(const command_context& context, const given_words&) {
  const auto text = http_get_ok(context.access, "/api/config/effective");
  if (!text) return context.fail(text.error());
  context.out << *text;
  return exit_code::ok;
}

exit_code show_hash(const command_context& context, const given_words& given) {
  const auto made = http_get_json(context.access, "/api/auth/hash_password/" + percent_encoded(given.word));
  if (!made) return context.fail(made.error());
  context.out << printable(text_at(*made, "ok")) << '\n';
  return exit_code::ok;
}

exit_code auth_attempts(const command_context& context, const given_words&) {
  const auto overview = http_get_json(context.access, "/api/overview");
  if (!overview) return context.fail(overview.error());
  return list(context, "/api/auth/attempts/" + percent_encoded(text_at(*overview, "node")),
              {{"PROTOCOL", "protocol"},
               {"ATTEMPTS", "auth_attempts"},
               {"FAILED", "auth_attempts_failed"},
               {"SUCCEEDED", "auth_attempts_succeeded"}});
}

exit_code check_deprecated(const command_context& context, const given_words&) {
  const auto used = http_get_list(context.access, "/api/deprecated-features/used");
  if (!used) return context.fail(used.error());
  if (!used->empty())
    return context.fail(refused("deprecated features are in use: see list_deprecated_features --used"));
  if (!context.is_quiet) context.out << "ok\n";
  return exit_code::ok;
}

exit_code check_leaders(const command_context& context, const given_words& given) {
  const auto scope =
      given.has_vhost && !given.is_across ? "vhost/" + percent_encoded(given.vhost) : "all-vhosts";
  return check(context,
               "quorum-queues-without-elected-leaders/" + scope + "/pattern/" + percent_encoded(given.word));
}

struct compat_check {
  const char *name, *word;  // which word it needs; null: none
  exit_code (*run)(const command_context&, const given_words&);
};
constexpr std::array<compat_check, 16> checks = {
    {{"check_port_listener", "PORT",
      [](const command_context& c, const given_words& g) {
        return check(c, "port-listener/" + percent_encoded(g.word));
      }},
     {"check_protocol_listener", "PROTOCOL",
      [](const command_context& c, const given_words& g) {
        return check(c, "protocol-listener/" + percent_encoded(g.word));
      }},
     {"check_certificate_expiration", nullptr,
      [](const command_context& c, const given_words& g) {
        return check(c, "certificate-expiration/" + std::to_string(g.within) + '/' + percent_encoded(g.unit));
      }},
     {"check_if_node_is_quorum_critical", nullptr,
      [](const command_context& c, const given_words&) { return check(c, "node-is-quorum-critical"); }},
     {"check_if_any_deprecated_features_are_used", nullptr, check_deprecated},
     {"check_for_quorum_queues_without_an_elected_leader", "PATTERN", check_leaders},
     {"check_alarms", nullptr,
      [](const command_context& c, const given_words&) { return check(c, "alarms"); }},
     {"check_local_alarms", nullptr,
      [](const command_context& c, const given_words&) { return check(c, "local-alarms"); }},
     {"environment", nullptr, show_environment},
     {"hash_password", "PASSWORD", show_hash},
     {"list_node_auth_attempts", nullptr, auth_attempts},
     {"listeners", nullptr, listeners},
     {"memory_breakdown", nullptr, memory_breakdown},
     {"quorum_status", "QUEUE", quorum_status},
     // By RabbitMQ's names, a program is asked for the version whose ways it knows.
     {"familiar_version", nullptr,
      [](const command_context& c, const given_words&) {
        c.out << compatible_version << '\n';
        return exit_code::ok;
      }},
     {"familiar_server_version", nullptr, server_version}}};

}  // namespace

void add_rabbitmqctl_checks(CLI::App& app, command_context& context) {
  for (const auto& each : checks) {
    const auto given = std::make_shared<given_words>();
    auto* const command =
        app.add_subcommand(each.name, "Compatible with rabbitmq-diagnostics and rabbitmq-queues");
    command->fallthrough();
    command->group("");
    if (each.word != nullptr) command->add_option(each.word, given->word)->required()->option_text(" ");
    if (each.run == &check_leaders)
      command->add_flag("--across-all-vhosts", given->is_across, "The default without --vhost");
    if (each.run == &memory_breakdown) {
      command->add_option("--unit", given->size_unit, "bytes, mb or gb (gb)")
          ->option_text("UNIT")
          ->transform(CLI::IsMember({"bytes", "mb", "megabytes", "gb", "gigabytes"}, CLI::ignore_case));
    }
    if (each.run == &quorum_status || each.run == &check_leaders)
      command->add_option("--vhost", given->vhost, "The virtual host (/)")
          ->option_text("NAME")
          ->each([given](const std::string&) { given->has_vhost = true; });
    if (each.run == &listeners || each.run == &memory_breakdown) {
      command->add_option("--formatter", given->formatter, "json")
          ->option_text("FORMAT")
          ->check(CLI::IsMember({"table", "pretty_table", "json"}));
    }
    if (std::string_view{each.name} == "check_certificate_expiration") {
      command->add_option("--within", given->within, "Number of units (4)")->option_text("N");
      command->add_option("--unit", given->unit, "days, weeks, months or years (weeks)")->option_text("UNIT");
    }
    command->callback([&context, run = each.run, given] {
      context.action = [&context, run, given] { return run(context, *given); };
    });
  }
}

}  // namespace posthorn
