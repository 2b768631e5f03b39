// posthorn status: one node at a glance. Ends with 1 when the node says that it cannot do its work.
#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "cli/cluster/cluster_status.hpp"
#include "cli/command.hpp"
#include "cli/commands/activity_names.hpp"
#include "cli/rabbitmq/rabbitmqctl_status.hpp"
#include "cli/terminal/human_time.hpp"
#include "cli/terminal/terminal.hpp"
#include "cli/terminal/text_table.hpp"

#include <CLI/CLI.hpp>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn {
namespace {

namespace json = boost::json;

std::string mebibytes(std::uint64_t bytes) {
  const auto tenths = bytes * 10 >> 20U;
  return with_thousands(tenths / 10) + (tenths < 1000 ? '.' + std::to_string(tenths % 10) : "") + " MiB";
}

std::string as_text(const json::value& overview, const std::string& health) {
  const auto& objects = part(overview, "object_totals");
  const auto& queues = part(overview, "queue_totals");
  const auto& messages = part(overview, "message_stats");
  const auto count = [](const json::value& from, std::string_view key) {
    return with_thousands(number_at(from, key));
  };
  const std::chrono::seconds uptime{number_at(overview, "uptime") / 1000};
  text_table table{{{"", text_table::align::left}, {"", text_table::align::left}}};
  table.add_row({"node", text_at(overview, "node")});
  table.add_row({"version", text_at(overview, "product_version")});
  table.add_row({"health", health});
  table.add_row({"uptime", human_duration(uptime)});
  table.add_row({"connections", count(objects, "connections")});
  table.add_row({"channels", count(objects, "channels")});
  table.add_row({"consumers", count(objects, "consumers")});
  table.add_row({"exchanges", count(objects, "exchanges")});
  table.add_row({"queues", count(objects, "queues")});
  table.add_row({"messages", count(queues, "messages") + " (" + count(queues, "messages_ready") + " ready, " +
                                 count(queues, "messages_unacknowledged") + " unacknowledged)"});
  table.add_row({"published", count(messages, "publish") + " since start"});
  table.add_row({"delivered", count(messages, "deliver_get") + " since start"});
  const auto memory_limit = number_at(overview, "mem_limit");
  table.add_row({"memory", mebibytes(number_at(overview, "mem_used")) +
                               (memory_limit == 0
                                    ? std::string{}
                                    : " (publishers are blocked above " + mebibytes(memory_limit) + ')')});
  table.add_row({"store", mebibytes(number_at(overview, "store_used"))});
  table.add_row({"disk free", mebibytes(number_at(overview, "disk_free")) + " (writes are blocked below " +
                                  mebibytes(number_at(overview, "disk_free_limit")) + ')'});
  return table.to_string();
}

std::string problems_text(const command_context& context, const json::array& problems) {
  activity_names names{context};
  std::string out;
  for (const auto& one : problems) {
    const auto count = number_at(one, "count");
    const auto vhost = text_at(one, "vhost"), node = text_at(one, "node");
    const auto how_many = text_at(one, "code") == "dead_letters" ? " has " + with_thousands(count)
                          : count > 1 ? " and " + with_thousands(count - 1) + " more"
                                      : "";
    out += "\nproblem  " + text_at(one, "code") + ": " + printable(names.label(text_at(one, "path"))) +
           (vhost.empty() || vhost == "/" ? "" : " in " + printable(vhost)) +
           (node.empty() ? "" : " on " + printable(node)) + how_many + ": " +
           printable(text_at(one, "reason")) + "\n         " + printable(text_at(one, "remedy")) + '\n';
  }
  return out;
}

bool is_in_a_cluster(const command_context& context) {
  const auto answer = http_get_json(context.access, "/api/cluster");
  return answer && part(*answer, "clustered") == true;
}

// /healthz stays 200 in these cases, because ending the process would not help. Its text lists them.
std::optional<std::string> reason_to_be_out_of_service(const std::string& health) {
  constexpr std::pair<const char*, const char*> reasons[] = {{"forgotten", "removed from its cluster"},
                                                             {"standby_promoted", "a standby was promoted"},
                                                             {"no_majority", "no majority"}};
  for (const auto& [code, reason] : reasons) {
    if (health.find(std::string{"\nproblem: "} + code + ' ') != std::string::npos) return reason;
  }
  return std::nullopt;
}

// `rabbitmqctl status` is a common liveness check, so it succeeds for a node that is only out of service.
exit_code status(const command_context& context, bool is_compat_command) {
  const auto health = http_get(context.access, "/healthz");
  if (!health) return context.fail(health.error());
  const auto out_of_service = reason_to_be_out_of_service(health->body);
  const bool is_healthy = health->status == 200 && !out_of_service;
  std::string reason = out_of_service.value_or("ok");
  if (health->status != 200) {
    reason = text_at(parse_json(health->body).value, "reason");
    if (reason.empty()) reason = "status " + std::to_string(health->status);
  }
  const auto overview = http_get_json(context.access, "/api/overview");
  if (!overview) return context.fail(overview.error());
  // The status is of use without this list, which the node may deny to the user.
  const auto listed = http_get_list(context.access, "/api/problems");
  const auto problems = listed ? *listed : json::array{};
  if (context.is_json) {
    json::object out;
    out["healthy"] = is_healthy;
    out["health"] = reason;
    out["overview"] = *overview;
    out["problems"] = problems;
    context.out << json::serialize(out) << '\n';
  } else {
    context.out << as_text(*overview, reason) << problems_text(context, problems);
  }
  return is_healthy || (is_compat_command && health->status == 200) ? exit_code::ok : exit_code::check_failed;
}

}  // namespace

void add_status(CLI::App& app, command_context& context) {
  auto* command = app.add_subcommand("status", "Show a node's status; exit 1 if it is unhealthy");
  const auto formatter = std::make_shared<std::string>();
  const auto is_of_cluster = std::make_shared<bool>(false);
  command->add_option("--formatter", *formatter, "json: the format of rabbitmqctl")
      ->option_text("FORMAT")
      ->check(CLI::IsMember({"json", "table", "pretty_table"}))
      ->group("");
  const auto unit = std::make_shared<std::string>("gb");
  command->add_option("--unit", *unit)
      ->transform(
          CLI::IsMember({"bytes", "kb", "kilobytes", "mb", "megabytes", "gb", "gigabytes", "tb", "terabytes"},
                        CLI::ignore_case))
      ->group("");
  command->add_flag("--as-rabbitmqctl")->group("");
  command->add_flag("--of-cluster", *is_of_cluster)->group("");
  command->callback([&context, command, formatter, unit, is_of_cluster] {
    const bool is_compat_command = command->count("--as-rabbitmqctl") + command->count("--unit") != 0;
    context.action = [&context, formatter, unit, is_of_cluster, is_compat_command] {
      if (*formatter == "json") return print_rabbitmqctl_status(context, *is_of_cluster);
      if (is_compat_command && !context.is_json) {
        const auto code = print_rabbitmqctl_status(context, *is_of_cluster, *unit);
        if (code != exit_code::ok) return code;
        context.out << "Posthorn\n\n";
      }
      return *is_of_cluster && is_in_a_cluster(context) ? print_cluster_status(context)
                                                        : status(context, is_compat_command);
    };
  });
}

}  // namespace posthorn
