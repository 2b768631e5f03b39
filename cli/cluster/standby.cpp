#include "cli/cluster/standby.hpp"

#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "cli/api_request.hpp"
#include "cli/terminal/human_time.hpp"
#include "cli/terminal/text_table.hpp"
#include "cli/verb.hpp"

#include <algorithm>
#include <thread>

namespace posthorn {
namespace {

struct promotion_order {
  bool is_forced = false;
  unsigned seconds = 60;
};

std::string lag_in_words(const boost::json::value& of) {
  const auto seconds = decimal_at(of, "lag_seconds");
  if (!seconds) return part(of, "lag_entries").is_null() ? "unknown" : "no complete copy";
  return human_duration(std::chrono::milliseconds{std::llround(*seconds * 1000)});
}

std::string recovery_point_of(const boost::json::value& of) {
  const auto date = number_at(of, "complete_until");
  return date == 0 ? "-" : human_time(static_cast<std::int64_t>(date));
}

std::string so_many_queues(std::uint64_t count) {
  return with_thousands(count) + (count == 1 ? " queue" : " queues");
}

// Gives the answer of /api/cluster once the node has started anew, and leads all groups.
result<boost::json::value> await_own_cluster(const command_context& context, const std::string& former,
                                             unsigned seconds) {
  const auto end = std::chrono::steady_clock::now() + std::chrono::seconds{seconds};
  while (std::chrono::steady_clock::now() < end) {
    std::this_thread::sleep_for(std::chrono::milliseconds{20});  // how often a node that starts is asked
    // The node is unhealthy from before its answer until it has started anew.
    if (const auto state = http_get(context.access, "/healthz"); !state || state->status != 200) continue;
    auto now = http_get_json(context.access, "/api/cluster");
    if (!now) return now;
    if (text_at(*now, "id") == former)
      return refused("the node stopped before its promotion was decided, and nothing was changed: try again");
    const auto& groups = items_at(*now, "groups");
    if (std::none_of(groups.begin(), groups.end(),
                     [](const auto& one) { return part(one, "leader").is_null(); }))
      return now;
  }
  return overloaded("the node accepted the command, but is not ready after " + std::to_string(seconds) +
                    " s: see its log for the reason");
}

std::string promotion_as_text(const boost::json::value& told, std::chrono::nanoseconds took) {
  text_table table{{text_table::column{}, text_table::column{}}};
  table.add_row({"promoted", "the node serves clients, in the new cluster " + text_at(told, "cluster")});
  table.add_row({"took (RTO)", human_duration(took)});
  if (part(told, "caught_up") == true) {
    table.add_row({"lag (RPO)", "none: it has everything that was confirmed before this command"});
  } else if (decimal_at(told, "lag_seconds")) {
    table.add_row({"lag (RPO)", lag_in_words(told) + ": it has everything that was confirmed until " +
                                    recovery_point_of(told)});
  }
  if (const auto count = number_at(told, "queues_without_copy"); count != 0)
    table.add_row({"empty", so_many_queues(count) + " of which it had no complete copy"});
  if (const auto count = number_at(told, "unreplicated_queues"); count != 0)
    table.add_row({"empty", so_many_queues(count) + " with one replica"});
  return table.to_string() +
         "Other standby nodes join it automatically. The nodes of the former cluster cannot: keep clients "
         "away from them.\n";
}

exit_code promote_a_node(const command_context& context, const promotion_order& given) {
  const auto began = std::chrono::steady_clock::now();
  const auto taken = http_order_ok(
      context.access, {"POST", given.is_forced ? "/api/cluster/promote?force=true" : "/api/cluster/promote"});
  if (!taken) return context.fail(taken.error());
  auto told = parse_json(taken->body).value;
  if (!told.is_object()) return context.fail(refused("cannot parse the node's response"));
  const auto now = await_own_cluster(context, text_at(told, "former_cluster"), given.seconds);
  if (!now) return context.fail(now.error());
  const auto took = std::chrono::steady_clock::now() - began;
  told.get_object()["cluster"] = text_at(*now, "id");
  told.get_object()["took_seconds"] = std::chrono::duration<double>{took}.count();
  if (context.is_json) return show_json(context, told);
  if (!context.is_quiet) context.out << promotion_as_text(told, took);
  return exit_code::ok;
}

}  // namespace

exit_code promote_by_force(const command_context& context) {
  return promote_a_node(context, {.is_forced = true});
}

void add_cluster_promote(CLI::App& group, command_context& context) {
  const auto [verb, given] = add_verb(group, context, "promote",
                                      "Promote a standby to a cluster that serves clients", promote_a_node);
  verb->add_flag("--force", given->is_forced, "Even if the main site is up or this is not a standby");
  verb->add_option("--wait", given->seconds, "Time to wait for the node to restart (60)")
      ->option_text("SECONDS")
      ->check(CLI::Range(1U, 86400U));
}

std::string standbys_as_text(const boost::json::value& cluster, const terminal& screen) {
  constexpr auto right = text_table::align::right;
  text_table table{{{"standby"}, {"lag", right}, {"entries", right}, {"has all until"}}};
  bool has_any = false;
  for (const auto& node : items_at(cluster, "nodes")) {
    if (part(node, "standby") != true) continue;
    has_any = true;
    table.add_row({text_at(node, "name"), part(node, "promoted") == true ? "promoted" : lag_in_words(node),
                   part(node, "lag_entries").is_null() ? "-" : with_thousands(number_at(node, "lag_entries")),
                   recovery_point_of(node)});
  }
  if (!has_any) return {};
  const auto count = number_at(cluster, "unreplicated_queues");
  return '\n' + table.to_string(screen) +
         (count == 0 ? ""
                     : "The messages of " + so_many_queues(count) +
                           " with one replica are not replicated to standbys. Such a queue is auto-delete, "
                           "has the policy key ha-mode, or waits for its conversion.\n");
}

}  // namespace posthorn
