// posthorn events: lists what happened to a node and its actors, and who gave which order.
#include "base/answer_field.hpp"
#include "base/quantity.hpp"
#include "cli/api_request.hpp"
#include "cli/command.hpp"
#include "cli/commands/activity_names.hpp"
#include "cli/terminal/human_time.hpp"
#include "cli/terminal/text_table.hpp"

#include <CLI/CLI.hpp>

#include <chrono>
#include <ctime>
#include <memory>
#include <optional>
#include <string>

namespace posthorn {
namespace {

struct event_options {
  std::uint64_t count = 20;
  std::string from, to;
};

// Reads a local time, or a duration that counts back from now. Gives milliseconds since 1970.
std::optional<std::int64_t> moment_from(const std::string& text) {
  const auto now = std::time(nullptr);
  for (const char* const format : {"%Y-%m-%d %H:%M:%S", "%Y-%m-%d %H:%M", "%H:%M:%S", "%H:%M"}) {
    std::tm parts{};
    ::localtime_r(&now, &parts);
    parts.tm_sec = 0;
    parts.tm_isdst = -1;
    const char* const end = ::strptime(text.c_str(), format, &parts);
    if (end != nullptr && *end == '\0') return std::int64_t{std::mktime(&parts)} * 1000;
  }
  const auto ago = duration_from(text);
  if (!ago) return std::nullopt;
  return std::int64_t{now} * 1000 - std::chrono::duration_cast<std::chrono::milliseconds>(*ago).count();
}

exit_code show_node_events(const command_context& context, const event_options& o) {
  auto path = "/api/events?count=" + std::to_string(o.count);
  for (const auto& [name, given] : {std::pair{"from", o.from}, {"to", o.to}}) {
    if (given.empty()) continue;
    const auto at = moment_from(given);
    if (!at) {
      context.err << "posthorn: --" << name
                  << " must be a time, such as 03:07 or '2026-01-31 03:07', or an age, such as 2h\n";
      return exit_code::wrong_usage;
    }
    path += std::string{"&"} + name + '=' + std::to_string(*at);
  }
  auto events = http_get_list(context.access, path);
  if (!events) return context.fail(events.error());
  activity_names names{context};
  for (auto& event : *events) {
    if (context.is_json || !event.is_object()) continue;
    const auto time = human_time(static_cast<std::int64_t>(number_at(event, "at")));
    event.get_object()["at"] = time;
    event.get_object()["path"] = names.label(text_at(event, "path"));
  }
  return show_list(
      context, *events,
      {{"TIME", "at"}, {"WHAT", "kind"}, {"WHERE", "path"}, {"TIMES", "count"}, {"REASON", "reason"}});
}

}  // namespace

void add_events(CLI::App& app, command_context& context) {
  auto* command = app.add_subcommand("events", "Show events: failures, alarms, logins, commands");
  const auto o = std::make_shared<event_options>();
  command->fallthrough();
  command->add_option("--count", o->count, "Maximum number of events, newest first (20)")
      ->check(CLI::Range(1, 10'000))
      ->option_text("N");
  command->add_option("--from", o->from, "03:07, '2026-01-31 03:07', or an age such as 2h")
      ->option_text("TIME");
  command->add_option("--to", o->to, "End of the range; same formats as --from")->option_text("TIME");
  command->callback(
      [&context, o] { context.action = [&context, o] { return show_node_events(context, *o); }; });
}

}  // namespace posthorn
