#include "cli/commands/run_controls.hpp"

#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "base/quantity.hpp"
#include "cli/api_request.hpp"
#include "cli/message_fields.hpp"
#include "cli/terminal/confirmation.hpp"
#include "cli/terminal/text_table.hpp"
#include "cli/verb.hpp"
#include "client/open_runs.hpp"

#include <vector>

namespace posthorn {
namespace {

struct run_control_options {
  std::string name, input = "{}", reuse, type, fields = "{}", key, delay;
  std::vector<std::string> kinds;
  std::uint32_t step = 0;
  bool is_confirmed = false, is_dry_run = false, wants_open = false;
};

result<boost::json::value> post_to_run(const command_context& c, const run_control_options& o,
                                       const char* verb, const boost::json::object& body,
                                       std::string_view given = {}) {
  const auto answer = http_order_ok(c.access, {.method = "POST",
                                               .path = path_of_run(o.name) + verb,
                                               .body = with_digits_of(given, json_text(body)),
                                               .idempotency_key = o.key});
  if (!answer) return answer.error();
  return json_value(answer->body);
}

bool is_set_in_reply(const boost::json::value& reply, std::string_view key) {
  return part(reply, key) == boost::json::value(true);
}

// --- start and update ---

exit_code print_answer_of_run(const command_context& c, const result<boost::json::value>& answer) {
  if (!answer) return c.fail(answer.error());
  if (c.is_json) return show_json(c, *answer);
  if (text_at(*answer, "type") != "posthorn.done") {
    c.out << printable(message_text(*answer)) << '\n';
  } else if (!c.is_quiet) {
    c.out << "the run has accepted the update\n";
  }
  return exit_code::ok;
}

exit_code start_one_run(const command_context& c, const run_control_options& o) {
  const auto input = message_fields(c, o.input);
  const auto fields = input ? message_fields(c, o.fields) : std::nullopt;
  if (!fields) return exit_code::wrong_usage;
  boost::json::object body;
  body["input"] = input->value;
  if (!o.reuse.empty()) body["reuse"] = o.reuse;
  if (!o.delay.empty()) body["delay"] = std::chrono::milliseconds{*duration_from(o.delay)}.count();
  if (!o.type.empty()) body["signal"] = boost::json::object{{"type", o.type}, {"body", fields->value}};
  const auto reply = post_to_run(c, o, "/start", body, input->text + fields->text);
  if (!reply || c.is_json || !part(*reply, "started").is_bool()) return print_answer_of_run(c, reply);
  if (!c.is_quiet) {
    c.out << printable(o.name) << (is_set_in_reply(*reply, "started") ? " has started" : " exists already")
          << (o.type.empty() ? "\n" : ", and has received the signal\n");
  }
  return exit_code::ok;
}

exit_code update_one_run(const command_context& c, const run_control_options& o) {
  const auto fields = message_fields(c, o.fields);
  if (!fields) return exit_code::wrong_usage;
  return print_answer_of_run(
      c, post_to_run(c, o, "/update", {{"type", o.type}, {"body", fields->value}}, fields->text));
}

// --- reset ---

std::string table_of_removed_steps(const command_context& c, const boost::json::array& steps) {
  text_table table{{{"STEP", text_table::align::right}, {"KIND"}, {"NAME"}, {"TYPE"}, {"STATE"}}};
  for (const auto& step : steps) {
    table.add_row({std::to_string(number_at(step, "number")), text_at(step, "kind"), text_at(step, "name"),
                   text_at(step, "type"),
                   text_at(step, "state") + (is_set_in_reply(step, "same_key") ? " (keeps its key)" : "")});
  }
  return table.to_string(c.screen);
}

void print_plan_of_reset(const command_context& c, const boost::json::value& plan, std::ostream& out) {
  const auto& repeated = items_at(plan, "repeated");
  if (repeated.empty()) {
    out << "no effect will be repeated\n";
  } else {
    out << "these effects will be repeated, if the code still has them:\n"
        << table_of_removed_steps(c, repeated);
  }
  if (const auto count = number_at(plan, "repeated_count"); count > repeated.size())
    out << "and " << count - repeated.size() << " more\n";
  if (const auto& dropped = items_at(plan, "dropped_compensations"); !dropped.empty())
    out << "these compensations will be dropped without running:\n" << table_of_removed_steps(c, dropped);
  if (const auto count = number_at(plan, "redelivered"); count != 0)
    out << "signals and updates that will be delivered again: " << count << '\n';
  if (is_set_in_reply(plan, "result_delivered"))
    out << "the run has ended, so its callers may already have a result\n";
}

exit_code reset_one_run(const command_context& c, const run_control_options& o) {
  boost::json::object body;
  body["step"] = o.step;
  const auto plan = post_to_run(c, o, "/reset", body);
  if (!plan) return c.fail(plan.error());
  if (o.is_dry_run && c.is_json) return show_json(c, *plan);
  if (!o.is_confirmed || (!c.is_json && !c.is_quiet))
    print_plan_of_reset(c, *plan, c.is_json ? c.err : c.out);
  if (o.is_dry_run) return exit_code::ok;
  c.out.flush();
  const auto question = "Reset " + printable(o.name) + " to step " + std::to_string(o.step) + '?';
  if (const auto may = o.is_confirmed ? result<void>{} : confirm_on_terminal(question); !may)
    return c.fail(may.error());
  body["confirm"] = part(*plan, "token");
  const auto applied = post_to_run(c, o, "/reset", body);
  if (!applied) return c.fail(applied.error());
  if (c.is_json) return show_json(c, *applied);
  if (!c.is_quiet) c.out << printable(o.name) << " is being reset to step " << o.step << '\n';
  return exit_code::ok;
}

// --- export ---

constexpr std::chrono::minutes export_timeout{1};

result<std::vector<std::string>> workflows_to_export(const command_context& c, const run_control_options& o) {
  if (!o.kinds.empty()) return o.kinds;
  const auto answer = http_order_ok(c.access, {"GET", "/api/workflows"});
  if (!answer) return answer.error();
  if (!answer->warnings.empty())
    return refused("the list of workflows may be incomplete, so name them with --workflow: " +
                   answer->warnings);
  const auto listed = json_value(answer->body);
  if (!listed || !part(*listed, "workflows").is_array())
    return refused("the response is not a list of workflows");
  std::vector<std::string> out;
  for (const auto& workflow : items_at(*listed, "workflows")) out.push_back(text_at(workflow, "name"));
  return out;
}

exit_code export_open_runs(const command_context& c, const run_control_options& o) {
  const auto kinds = workflows_to_export(c, o);
  if (!kinds) return c.fail(kinds.error());
  open_run_export runs{[&c](const std::string& path) { return http_get_ok(c.access, path, export_timeout); },
                       [&c](std::string_view lines) {
                         return c.out << lines ? result<void>{} : refused("cannot write the export");
                       }};
  for (const auto& kind : *kinds) {
    if (const auto added = runs.add_workflow(kind); !added) return c.fail(added.error());
  }
  if (const auto finished = runs.finish(); !finished) return c.fail(finished.error());
  if (runs.unreadable_count == 0) return exit_code::ok;
  return c.fail(refused(std::to_string(runs.unreadable_count) + " of " + std::to_string(runs.run_count) +
                        " runs could not be read: the export has the reasons"));
}

exit_code export_histories(const command_context& c, const run_control_options& o) {
  if (o.wants_open) return export_open_runs(c, o);
  if (o.name.empty()) {
    c.err << "posthorn: name a run, such as booking/42, or give --open\n";
    return exit_code::wrong_usage;
  }
  const auto text = http_get_ok(c.access, path_of_run(o.name) + "/export", export_timeout);
  if (!text) return c.fail(text.error());
  c.out << *text;
  return exit_code::ok;
}

void add_idempotency_key(CLI::App& verb, run_control_options& o) {
  const auto check = [](const std::string& key) -> std::string {
    return key.empty() || key.size() > 200 || printable(key) != key ? "a key has 1 to 200 printable bytes"
                                                                    : "";
  };
  verb.add_option("--idempotency-key", o.key, "A repeated command has no second effect")
      ->check(check)
      ->option_text("KEY");
}

}  // namespace

CLI::Option* add_run_argument(CLI::App& verb, std::string& name) {
  const auto check = [](const std::string& given) -> std::string {
    const auto slash = given.find('/');
    const bool is_name = slash != std::string::npos && slash != 0 && slash + 1 < given.size();
    return is_name ? "" : "the name of a run is KIND/ID, such as booking/42";
  };
  return verb.add_option("RUN", name, "Such as booking/42")->check(check)->option_text(" ");
}

void add_run_controls(CLI::App& group, command_context& context) {
  const auto [starting, started] =
      add_verb(group, context, "start", "Start a run, and optionally signal it", start_one_run);
  add_run_argument(*starting, started->name)->required();
  starting->add_option("FIELDS", started->input, fields_help)->option_text(" ");
  starting->add_option("--reuse", started->reuse, "If the run exists: join, refuse or new")
      ->check(CLI::IsMember({"join", "refuse", "new"}))
      ->option_text("POLICY");
  starting->add_option("--delay", started->delay, "The run's code begins after this time")
      ->check([](const std::string& given) {
        return duration_from(given) ? "" : "use a duration such as 90s or 2h";
      })
      ->option_text("TIME");
  auto* const signal =
      starting->add_option("--signal", started->type, "Also send this signal or update")->option_text("TYPE");
  starting->add_option("--body", started->fields, "The fields of that message")
      ->needs(signal)
      ->option_text("FIELDS");
  add_idempotency_key(*starting, *started);

  const auto [updating, updated] =
      add_verb(group, context, "update", "Send a run an update, and print its answer", update_one_run);
  add_run_argument(*updating, updated->name)->required();
  updating->add_option("TYPE", updated->type, "Message type, as listed by `posthorn actors kinds`")
      ->required()
      ->option_text(" ");
  updating->add_option("FIELDS", updated->fields, fields_help)->option_text(" ");
  add_idempotency_key(*updating, *updated);

  const auto [resetting, reset] =
      add_verb(group, context, "reset", "Repeat a run from a step; asks first", reset_one_run);
  add_run_argument(*resetting, reset->name)->required();
  resetting->add_option("--step", reset->step, "The first step that runs again (required)")
      ->required()
      ->check(CLI::Range(1U, UINT32_MAX))
      ->option_text("N");
  auto* const yes = resetting->add_flag("--yes", reset->is_confirmed, "Do not ask");
  resetting->add_flag("--dry-run", reset->is_dry_run, "Only list the effects that would be repeated")
      ->excludes(yes)
      ->option_text(" ");
  yes->option_text(" ");

  const auto [exporting, exported] =
      add_verb(group, context, "export", "Print histories for a check before a deploy", export_histories);
  auto* const run = add_run_argument(*exporting, exported->name);
  auto* const open = exporting->add_flag("--open", exported->wants_open, "All open runs instead of one")
                         ->excludes(run)
                         ->option_text(" ");
  exporting->add_option("--workflow", exported->kinds, "Only those of this workflow; can be repeated")
      ->needs(open)
      ->option_text("KIND");
}

}  // namespace posthorn
