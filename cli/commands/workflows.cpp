// posthorn workflows: lists the runs of a workflow, shows their steps, and sends them signals and commands.
#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "cli/api_request.hpp"
#include "cli/commands/run_controls.hpp"
#include "cli/message_fields.hpp"
#include "cli/terminal/human_time.hpp"
#include "cli/terminal/text_table.hpp"
#include "cli/verb.hpp"
#include "client/open_runs.hpp"

#include <chrono>
#include <cstdint>
#include <set>
#include <string>

namespace posthorn {
namespace {

struct run_options {
  std::string name, state, after, type, fields = "{}", reason;
  std::uint64_t count = 100, after_step = 0, step = 0;
};

std::string moment_of_run(const boost::json::value& from, std::string_view key) {
  const auto at = number_at(from, key);
  return at == 0 ? "" : human_time(static_cast<std::int64_t>(at));
}

std::string time_of_step(const boost::json::value& step) {
  const auto began = number_at(step, "started_at"), ended = number_at(step, "ended_at");
  if (began == 0 || ended < began) return "-";
  return human_duration(std::chrono::milliseconds{static_cast<std::int64_t>(ended - began)});
}

// Returns an empty text if the message is null.
std::string message_of_run(const boost::json::value& from, std::string_view key) {
  const auto& message = part(from, key);
  return message.is_null() ? "" : message_text(message);
}

std::string result_of_step(const boost::json::value& step) {
  if (text_at(step, "kind") == "sleep" && text_at(step, "state") == "waiting" &&
      number_at(step, "due_at") != 0)
    return "due " + moment_of_run(step, "due_at");
  return message_of_run(step, "result");
}

exit_code list_runs(const command_context& c, const run_options& o) {
  const auto found = http_get_json(c.access, "/api/workflows/" + percent_encoded(o.name) +
                                                 "?count=" + std::to_string(o.count) + "&state=" + o.state +
                                                 "&after=" + percent_encoded(o.after));
  if (!found) return c.fail(found.error());
  if (c.is_json) return show_json(c, *found);
  text_table table{{{"NAME"}, {"STATE"}}};
  for (const auto& run : items_at(*found, "runs"))
    table.add_row({text_at(run, "name"), text_at(run, "state")});
  c.out << table.to_string(c.screen);
  if (const auto next = text_at(*found, "next"); !next.empty())
    c.out << "there are more: --after " << printable(next) << '\n';
  return exit_code::ok;
}

bool is_undo_running(const boost::json::value& step) {
  return text_at(step, "kind") == "on_failure" && text_at(step, "late_outcome") == "pending";
}

// A step `on_failure` is done when it is registered. Its late outcome is that of its undo.
std::string state_of_step(const boost::json::value& step) {
  const auto late = text_at(step, "late_outcome");
  if (late.empty() || late == "ended") return text_at(step, "state");
  if (text_at(step, "kind") == "on_failure") return "undo " + late;
  return text_at(step, "state") + " (" + late + ")";
}

void print_run(const command_context& c, const boost::json::value& run) {
  const auto retries = number_at(run, "retries"), resets = number_at(run, "resets");
  const bool cleans_up = part(run, "cleaning_up") == boost::json::value(true);
  const std::pair<std::string, std::string> lines[] = {
      {"name", text_at(run, "name")},
      {"state", text_at(run, "state") + (cleans_up ? " (cancelled, and cleaning up)" : "")},
      {"problem", text_at(run, "problem")},
      {"started", moment_of_run(run, "started_at")},
      {"ended", moment_of_run(run, "ended_at")},
      {"retries", retries == 0 ? "" : std::to_string(retries)},
      {"resets", resets == 0 ? "" : std::to_string(resets)},
      {"input", message_of_run(run, "input")},
      {"progress", message_of_run(run, "progress")},
      {"result", message_of_run(run, "result")},
      {"failure", text_at(run, "failure")}};
  constexpr std::size_t label_width = 10;
  for (const auto& [label, value] : lines) {
    if (!value.empty())
      c.out << label << std::string(label_width - label.size(), ' ') << printable(value) << '\n';
  }
  const auto& attributes = part(run, "attributes");
  if (const auto* const all = attributes.if_object()) {
    for (const auto& one : *all)
      c.out << "attribute " << printable(std::string{one.key()} + '=' + text_at(attributes, one.key()))
            << '\n';
  }
  const auto print_signals = [&](std::string_view label, std::string_view field) {
    std::uint64_t count = 0;
    for (const auto& signal : items_at(run, field)) {
      c.out << label << printable(text_at(signal, "type") + ' ' + json_text(part(signal, "body"))) << '\n';
      ++count;
    }
    return count;
  };
  const auto shown =
      print_signals("unread    ", "unread_signals") + print_signals("queued    ", "first_queued_signals");
  if (const auto all = number_at(run, "queued_signals"); all > shown)
    c.out << "queued    " << all << " in all\n";
}

void print_heartbeats(const command_context& c, const boost::json::value& run) {
  constexpr auto right = text_table::align::right;
  text_table table{{{"STEP", right}, {"ATTEMPT", right}, {"HEARTBEAT"}, {"PROGRESS"}}};
  bool has_any = false;
  for (const auto& step : items_at(run, "steps")) {
    const auto& last = part(step, "heartbeat");
    if (last.is_null() || (text_at(step, "state") == "done" && !is_undo_running(step))) continue;
    has_any = true;
    const auto& progress = part(last, "progress");
    table.add_row({std::to_string(number_at(step, "number")), std::to_string(number_at(last, "attempt")),
                   moment_of_run(last, "at"), progress.is_null() ? "-" : json_text(progress)});
  }
  if (has_any) c.out << '\n' << table.to_string(c.screen);
}

// Shows why the open steps are being retried.
void print_failed_attempts(const command_context& c, const std::string& name, const boost::json::value& run) {
  std::set<std::uint64_t> open;
  for (const auto& step : items_at(run, "steps")) {
    if (text_at(step, "state") == "waiting" || is_undo_running(step)) open.insert(number_at(step, "number"));
  }
  if (open.empty()) return;
  const auto listed = http_get_json(c.access, path_of_run(name) + "/attempts");
  if (!listed) return;
  constexpr auto right = text_table::align::right;
  text_table table{{{"STEP", right}, {"FAILED", right}, {"LAST"}, {"REASON"}}};
  bool has_any = false;
  for (const auto& one : items_at(*listed, "attempts")) {
    if (text_at(one, "execution") != text_at(run, "execution") || !open.contains(number_at(one, "step")))
      continue;
    has_any = true;
    table.add_row({std::to_string(number_at(one, "step")), std::to_string(number_at(one, "failed")),
                   moment_of_run(one, "at"), text_at(one, "reason")});
  }
  if (has_any) c.out << '\n' << table.to_string(c.screen);
}

exit_code show_run(const command_context& c, const run_options& o) {
  const auto run = http_get_json(c.access, path_of_run(o.name) + "?after=" + std::to_string(o.after_step) +
                                               "&count=" + std::to_string(o.count));
  if (!run) return c.fail(run.error());
  if (c.is_json) return show_json(c, *run);
  print_run(c, *run);
  constexpr auto right = text_table::align::right;
  text_table table{
      {{"STEP", right}, {"KIND"}, {"NAME"}, {"STATE"}, {"STARTED"}, {"TOOK", right}, {"RESULT"}}};
  for (const auto& step : items_at(*run, "steps")) {
    const auto failure = text_at(step, "failure");
    table.add_row({std::to_string(number_at(step, "number")), text_at(step, "kind"), text_at(step, "name"),
                   state_of_step(step), moment_of_run(step, "started_at"), time_of_step(step),
                   failure.empty() ? result_of_step(step) : failure});
  }
  c.out << '\n' << table.to_string(c.screen);
  print_heartbeats(c, *run);
  print_failed_attempts(c, o.name, *run);
  if (!part(*run, "next").is_null()) c.out << "there are more: --after " << number_at(*run, "next") << '\n';
  return exit_code::ok;
}

exit_code signal_run(const command_context& c, const run_options& o) {
  const auto fields = message_fields(c, o.fields);
  if (!fields) return exit_code::wrong_usage;
  return carry_out(c,
                   {"POST", path_of_run(o.name) + "/signal",
                    fields->request_text({{"type", o.type}, {"body", fields->value}})},
                   o.name + " has received the signal");
}

exit_code cancel_run(const command_context& c, const run_options& o) {
  boost::json::object body;
  if (!o.reason.empty()) body["reason"] = o.reason;
  return order(c, "POST", path_of_run(o.name) + "/cancel", body, o.name + " is being cancelled");
}

exit_code terminate_run(const command_context& c, const run_options& o) {
  boost::json::object body;
  if (!o.reason.empty()) body["reason"] = o.reason;
  return order(c, "POST", path_of_run(o.name) + "/terminate", body, o.name + " is terminated");
}

exit_code skip_step(const command_context& c, const run_options& o) {
  boost::json::object body;
  if (o.step != 0) body["step"] = o.step;
  return order(c, "POST", path_of_run(o.name) + "/skip", body, o.name + " has skipped the step");
}

exit_code retry_run(const command_context& c, const run_options& o) {
  return order(c, "POST", path_of_run(o.name) + "/retry", boost::json::object{},
               o.name + " is being retried");
}

std::pair<CLI::App*, run_options*> add_run_verb(CLI::App& group, command_context& context, const char* name,
                                                const char* help,
                                                exit_code (*run)(const command_context&,
                                                                 const run_options&)) {
  const auto verb = add_verb(group, context, name, help, run);
  add_run_argument(*verb.first, verb.second->name)->required();
  return verb;
}

}  // namespace

void add_workflows(CLI::App& app, command_context& context) {
  auto& group = *app.add_subcommand("workflows", "List, show, signal, cancel and retry workflow runs");
  group.require_subcommand(1);
  group.fallthrough();

  const auto [listing, listed] = add_verb(group, context, "list", "List the runs of a workflow", list_runs);
  listing->add_option("KIND", listed->name, "A workflow that `posthorn actors kinds` lists")
      ->required()
      ->option_text(" ");
  listing
      ->add_option("--state", listed->state,
                   "running, compensating, completed, failed,\ncancelled, terminated or compensation_failed")
      ->check(CLI::IsMember({"running", "compensating", "completed", "failed", "cancelled", "terminated",
                             "compensation_failed"}))
      ->option_text("STATE");
  listing->add_option("--after", listed->after, "Continue the list after this run")->option_text("RUN");
  listing->add_option("--count", listed->count, "Maximum number of runs (100)")
      ->check(CLI::Range(1, 1000))
      ->option_text("N");

  const auto [showing, shown] =
      add_run_verb(group, context, "show", "Show a run's input, result and steps", show_run);
  showing->add_option("--after", shown->after_step, "Continue the list after this step")->option_text("N");
  showing->add_option("--count", shown->count, "Maximum number of steps (100)")
      ->check(CLI::Range(1, 1000))
      ->option_text("N");

  add_run_controls(group, context);

  const auto [signalling, sent] = add_run_verb(group, context, "signal", "Send a run a signal", signal_run);
  signalling->add_option("TYPE", sent->type, "Message type, as listed by `posthorn actors kinds`")
      ->required()
      ->option_text(" ");
  signalling->add_option("FIELDS", sent->fields, fields_help)->option_text(" ");

  const auto [cancelling, cancelled] =
      add_run_verb(group, context, "cancel", "Cancel a run; its compensations run", cancel_run);
  cancelling->add_option("--reason", cancelled->reason, "Recorded in the run")->option_text("TEXT");

  add_run_verb(group, context, "retry", "Continue a run that has failed or stopped", retry_run);

  const auto [skipping, skipped] =
      add_run_verb(group, context, "skip", "Skip a compensation that waits or has failed", skip_step);
  skipping->add_option("--step", skipped->step, "Its number (the one that holds up the run)")
      ->check(CLI::Range(1U, UINT32_MAX))
      ->option_text("N");

  const auto [terminating, terminated] =
      add_run_verb(group, context, "terminate", "End a run without its compensations", terminate_run);
  terminating->add_option("--reason", terminated->reason, "Recorded in the run")->option_text("TEXT");
}

}  // namespace posthorn
