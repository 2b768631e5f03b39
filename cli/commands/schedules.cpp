// posthorn schedules: creates, shows and controls schedules.
#include "base/answer_field.hpp"
#include "base/json_numbers.hpp"
#include "base/json_text.hpp"
#include "base/quantity.hpp"
#include "cli/api_request.hpp"
#include "cli/terminal/human_time.hpp"
#include "cli/terminal/text_table.hpp"
#include "cli/verb.hpp"

#include <ctime>
#include <map>
#include <string>

namespace posthorn {
namespace {

struct schedule_options {
  std::string name, input = "{}", grace, key;
  std::map<std::string, std::string> texts;  // by the names of their fields
  bool is_paused = false;
};

std::string path_of_schedule(const schedule_options& o) {
  return "/api/schedules/" + percent_encoded(o.name);
}

result<boost::json::value> call_schedules(const command_context& c, const http_order& request) {
  const auto came = http_order_ok(c.access, request);
  return came ? json_value(came->body) : came.error();
}

std::string schedule_time_cell(const boost::json::value& time) {
  if (!time.is_int64()) return {};
  // The zone of this machine may differ from that of the schedule.
  const std::time_t seconds = time.get_int64() / 1000;
  std::tm local{};
  return human_time(time.get_int64()) + ' ' + (localtime_r(&seconds, &local) != nullptr ? local.tm_zone : "");
}

std::string next_time_cell(const boost::json::value& schedule) {
  if (part(schedule, "paused") == true) return "paused";
  const auto& times = items_at(schedule, "next_times");
  return times.empty() ? "never" : schedule_time_cell(times.front());
}

std::string schedule_target_cell(const boost::json::value& schedule) {
  const auto workflow = text_at(schedule, "workflow");
  return workflow.empty() ? text_at(schedule, "type") + " to " + text_at(schedule, "to") : workflow;
}

exit_code run_schedules_list(const command_context& c, const schedule_options&) {
  boost::json::array all;
  std::string after;
  do {
    const auto page = call_schedules(c, {"GET", "/api/schedules?after=" + percent_encoded(after)});
    if (!page) return c.fail(page.error());
    for (const auto& one : items_at(*page, "schedules")) all.push_back(one);
    after = text_at(*page, "next");
  } while (!after.empty());
  if (c.is_json) return show_json(c, all);
  text_table table{{{"NAME"}, {"CRON"}, {"ZONE"}, {"TARGET"}, {"NEXT"}, {"LAST"}}};
  for (const auto& one : all) {
    const auto& recent = items_at(one, "recent");
    const auto last = recent.empty() ? "" : text_at(recent.front(), "outcome");
    table.add_row({text_at(one, "name"), text_at(one, "cron"), text_at(one, "time_zone"),
                   schedule_target_cell(one), next_time_cell(one),
                   part(one, "problem").is_string() ? "cannot fire" : last});
  }
  c.out << (all.empty() ? "there are no schedules: `posthorn schedules set` creates one\n"
                        : table.to_string(c.screen));
  return exit_code::ok;
}

void print_recent_firings(const command_context& c, const boost::json::array& recent) {
  text_table table{{{"TIME"}, {"OUTCOME"}, {"TO"}, {"REASON"}}};
  for (const auto& one : recent) {
    auto outcome = text_at(one, "outcome");
    if (const auto count = number_at(one, "count"); count > 1)
      outcome += ' ' + with_thousands(count) + " times";
    if (part(one, "manual") == true) outcome += " (manual)";
    table.add_row(
        {schedule_time_cell(part(one, "time")), outcome, text_at(one, "to"), text_at(one, "reason")});
  }
  if (!recent.empty()) c.out << '\n' << table.to_string(c.screen);
}

exit_code run_schedules_show(const command_context& c, const schedule_options& o) {
  const auto found = call_schedules(c, {"GET", path_of_schedule(o)});
  if (!found) return c.fail(found.error());
  if (c.is_json) return show_json(c, *found);
  const auto line = [&c](std::string_view label, const std::string& text) {
    if (!text.empty()) c.out << label << std::string(12 - label.size(), ' ') << printable(text) << '\n';
  };
  line("cron", text_at(*found, "cron") + " in " + text_at(*found, "time_zone"));
  line("target", schedule_target_cell(*found));
  if (const auto& input = part(*found, "input"); !input.is_null()) line("input", json_text(input));
  line("time field", text_at(*found, "time_field"));
  line("overlap", text_at(*found, "overlap"));
  line("missed", text_at(*found, "missed") + ", after " +
                     duration_text(std::chrono::milliseconds(number_at(*found, "grace"))));
  line("times", with_thousands(number_at(*found, "fired")) + " fired, " +
                    with_thousands(number_at(*found, "skipped")) + " skipped, " +
                    with_thousands(number_at(*found, "missed_count")) + " missed");
  line("problem", text_at(*found, "problem"));
  line("next", next_time_cell(*found));
  const auto& times = items_at(*found, "next_times");
  for (std::size_t index = 1; index < times.size(); ++index) line("", schedule_time_cell(times[index]));
  print_recent_firings(c, items_at(*found, "recent"));
  return exit_code::ok;
}

exit_code change_schedule(const command_context& c, const http_order& request) {
  const auto changed = call_schedules(c, request);
  if (!changed) return c.fail(changed.error());
  if (c.is_json) return show_json(c, *changed);
  if (!c.is_quiet) {
    c.out << "the schedule " << printable(text_at(*changed, "name"))
          << (part(*changed, "paused") == true ? " is " : " fires next at ") << next_time_cell(*changed)
          << '\n';
  }
  return exit_code::ok;
}

exit_code run_schedules_set(const command_context& c, const schedule_options& o) {
  boost::json::object body;
  for (const auto& [field, text] : o.texts) {
    if (!text.empty()) body[field] = text;
  }
  const auto input = json_value(o.input);
  if (!input) return c.fail(with_context("--input is not JSON: ", input.error()));
  if (const auto exact = check_numbers_fit_doubles(o.input); !exact) return c.fail(exact.error());
  body["input"] = *input;
  if (const auto grace = duration_from(o.grace)) body["grace"] = grace->count();
  if (o.is_paused) body["paused"] = true;
  return change_schedule(c, {"PUT", path_of_schedule(o), json_text(body)});
}

exit_code run_schedules_pause(const command_context& c, const schedule_options& o) {
  return change_schedule(c, {"POST", path_of_schedule(o) + "/pause"});
}

exit_code run_schedules_resume(const command_context& c, const schedule_options& o) {
  return change_schedule(c, {"POST", path_of_schedule(o) + "/resume"});
}

exit_code run_schedules_run(const command_context& c, const schedule_options& o) {
  const auto firing =
      call_schedules(c, {.method = "POST", .path = path_of_schedule(o) + "/run", .idempotency_key = o.key});
  if (!firing) return c.fail(firing.error());
  if (c.is_json) return show_json(c, *firing);
  if (!c.is_quiet) c.out << "the schedule has fired: " << printable(text_at(*firing, "to")) << '\n';
  return exit_code::ok;
}

exit_code run_schedules_delete(const command_context& c, const schedule_options& o) {
  return order(c, "DELETE", path_of_schedule(o), std::nullopt, "the schedule " + o.name + " is deleted");
}

void add_schedule_definition(CLI::App& verb, schedule_options& o) {
  verb.add_option("CRON", o.texts["cron"], "Such as '30 9 * * mon-fri' or '0 0 L * *'")
      ->required()
      ->option_text(" ");
  verb.add_option("--time-zone", o.texts["time_zone"], "Such as Europe/Berlin; default: UTC")
      ->option_text("ZONE");
  verb.add_option("--workflow", o.texts["workflow"], "Start runs of this workflow")->option_text("KIND");
  verb.add_option("--to", o.texts["to"], "Or send to this actor or run")->option_text("KIND/ID");
  verb.add_option("--type", o.texts["type"], "The message or signal for --to")->option_text("NAME");
  verb.add_option("--input", o.input, "The input or message; default: {}")->option_text("JSON");
  verb.add_option("--time-field", o.texts["time_field"], "This field of the input gets the time")
      ->option_text("NAME");
  verb.add_option("--overlap", o.texts["overlap"], "skip, allow, queue or cancel; default: queue")
      ->option_text("POLICY");
  verb.add_option("--missed", o.texts["missed"], "latest (default), all or skip")->option_text("POLICY");
  verb.add_option("--grace", o.grace, "A later time is missed; default: 1min")
      ->check([](const std::string& given) {
        return duration_from(given) ? "" : "use a duration such as 90s or 2h";
      })
      ->option_text("TIME");
  verb.add_flag("--paused", o.is_paused, "Do not fire until it is resumed");
}

}  // namespace

void add_schedules(CLI::App& app, command_context& context) {
  auto& group = *app.add_subcommand("schedules", "Start workflows and send messages at set times");
  group.require_subcommand(1);
  group.fallthrough();
  add_verb(group, context, "list", "List schedules with their next times", run_schedules_list);
  const auto add_named = [&](const char* name, const char* help, auto run) {
    const auto verb = add_verb(group, context, name, help, run);
    verb.first->add_option("NAME", verb.second->name, "The name of the schedule")
        ->required()
        ->check([](const std::string& given) { return given.empty() ? "the name is empty" : ""; })
        ->option_text(" ");
    return verb;
  };
  add_named("show", "Show a schedule's next and recent times", run_schedules_show);
  const auto setting = add_named("set", "Create or replace a schedule", run_schedules_set);
  add_schedule_definition(*setting.first, *setting.second);
  add_named("pause", "Stop firing; these times are not made up", run_schedules_pause);
  add_named("resume", "End a pause", run_schedules_resume);
  const auto running = add_named("run", "Fire a schedule now", run_schedules_run);
  running.first
      ->add_option("--idempotency-key", running.second->key, "A repeated command has no second effect")
      ->check([](const std::string& given) {
        return given.empty() || printable(given) != given ? "use printable characters" : "";
      })
      ->option_text("KEY");
  add_named("delete", "Remove a schedule; its runs go on", run_schedules_delete);
}

}  // namespace posthorn
