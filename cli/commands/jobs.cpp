// posthorn jobs: cancels, terminates, retries or signals all runs that match a search, and shows the progress.
#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "cli/api_request.hpp"
#include "cli/commands/run_filter_options.hpp"
#include "cli/message_fields.hpp"
#include "cli/terminal/confirmation.hpp"
#include "cli/terminal/human_time.hpp"
#include "cli/terminal/progress_line.hpp"
#include "cli/terminal/text_table.hpp"
#include "cli/verb.hpp"

#include <algorithm>
#include <thread>

namespace posthorn {
namespace {

struct run_job_options {
  run_filter_options filter;
  std::string action, id, reason, type, fields = "{}", after;
  std::uint64_t count = 100;
  bool is_confirmed = false, is_detached = false;
};

std::string path_of_job(const std::string& id) { return "/api/jobs/" + percent_encoded(id); }

// The long timeout of an order lets a request outlast an election.
result<boost::json::value> request_job(const command_context& c, const http_order& request) {
  const auto came = http_order_ok(c.access, request);
  return came ? json_value(came->body) : came.error();
}

std::string progress_of_job(const boost::json::value& job) {
  auto out = text_at(job, "state") + ": " + with_thousands(number_at(job, "matched")) + " matched";
  for (const std::string key : {"done", "refused", "unanswered"})
    out += ", " + with_thousands(number_at(job, key)) + ' ' + key;
  if (const auto problem = text_at(job, "problem"); !problem.empty()) out += "; " + problem;
  return printable(out);
}

exit_code print_job(const command_context& c, const result<boost::json::value>& job) {
  if (!job) return c.fail(job.error());
  if (c.is_json) return show_json(c, *job);
  c.out << printable("job " + text_at(*job, "id") + ": " + text_at(*job, "action") + ' ' +
                     json_text(part(*job, "filter")))
        << '\n'
        << progress_of_job(*job) << '\n';
  for (const auto& group : items_at(*job, "refusals")) {
    const auto& runs = items_at(group, "runs");
    c.out << "  " << printable(text_at(group, "reason")) << ':';
    for (const auto& run : runs) c.out << ' ' << printable(cell_of(run));
    if (const auto count = number_at(group, "count"); count > runs.size())
      c.out << " and " << with_thousands(count - runs.size()) << " more";
    c.out << '\n';
  }
  return exit_code::ok;
}

exit_code follow_job(const command_context& c, result<boost::json::value> job) {
  using namespace std::chrono_literals;
  if (!job) return c.fail(job.error());
  const auto id = text_at(*job, "id");
  progress_line line{c.err, c.is_quiet ? 0 : columns_of_standard_error()};
  for (auto pause = 20ms; job && part(*job, "ended_at").is_null(); pause = std::min(2 * pause, 500ms)) {
    line.show("job " + printable(id) + ' ' + progress_of_job(*job));
    std::this_thread::sleep_for(pause);
    job = request_job(c, {"GET", path_of_job(id)});
  }
  line.clear();
  if (!job)
    return c.fail(with_context("the job " + id + " goes on, but its progress is unknown: ", job.error()));
  const bool has_reached_all =
      text_at(*job, "state") == "done" && number_at(*job, "done") == number_at(*job, "matched");
  if (!c.is_quiet || c.is_json || !has_reached_all) (void)print_job(c, job);
  return has_reached_all ? exit_code::ok : exit_code::check_failed;
}

// It narrows the filter, so that the job leaves out the runs that start while the user decides.
exit_code confirm_job(const command_context& c, const std::string& action, run_filter_options& filter) {
  const auto counted = http_get_json(c.access, "/api/runs/count" + filter.query());
  if (!counted) return c.fail(counted.error());
  const auto question = matches_in_words(*counted) + ". Do you want to " + action + " all of them?";
  if (const auto may = confirm_on_terminal(question); !may) return c.fail(may.error());
  auto& before = filter.times.try_emplace("started_before", INT64_MAX).first->second;
  before = std::min(before, static_cast<std::int64_t>(number_at(*counted, "at") + 1));
  return exit_code::ok;
}

exit_code start_run_job(const command_context& c, const run_job_options& o) {
  boost::json::object body{{"action", o.action}, {"reason", o.reason}};
  if (!o.id.empty()) body["id"] = o.id;
  if (o.action == "signal") {
    const auto fields = message_fields(c, o.fields);
    if (!fields) return exit_code::wrong_usage;
    if (const auto exact = check_numbers_fit_doubles(fields->text); !exact) return c.fail(exact.error());
    body["signal"] = boost::json::object{{"type", o.type}, {"body", fields->value}};
  }
  auto filter = o.filter;
  if (const auto code = o.is_confirmed ? exit_code::ok : confirm_job(c, o.action, filter);
      code != exit_code::ok)
    return code;
  body["filter"] = filter.json();
  const auto job = request_job(c, {"POST", "/api/jobs", json_text(body)});
  return o.is_detached ? print_job(c, job) : follow_job(c, job);
}

exit_code show_one_job(const command_context& c, const run_job_options& o) {
  return print_job(c, request_job(c, {"GET", path_of_job(o.id)}));
}

exit_code wait_for_job(const command_context& c, const run_job_options& o) {
  return follow_job(c, request_job(c, {"GET", path_of_job(o.id)}));
}

exit_code stop_one_job(const command_context& c, const run_job_options& o) {
  return print_job(c, request_job(c, {"POST", path_of_job(o.id) + "/stop"}));
}

exit_code list_all_jobs(const command_context& c, const run_job_options& o) {
  const auto found = request_job(
      c, {"GET", "/api/jobs?count=" + std::to_string(o.count) + "&after=" + percent_encoded(o.after)});
  if (!found) return c.fail(found.error());
  if (c.is_json) return show_json(c, *found);
  text_table table{{{"ID"}, {"ACTION"}, {"WORKFLOW"}, {"USER"}, {"CREATED"}, {"PROGRESS"}}};
  for (const auto& job : items_at(*found, "jobs")) {
    table.add_row({text_at(job, "id"), text_at(job, "action"), text_at(part(job, "filter"), "workflow"),
                   text_at(job, "user"), human_time(static_cast<std::int64_t>(number_at(job, "created_at"))),
                   progress_of_job(job)});
  }
  c.out << table.to_string(c.screen);
  if (const auto next = text_at(*found, "next"); !next.empty())
    c.out << "there are more: --after " << printable(next) << '\n';
  return exit_code::ok;
}

void add_job_action(CLI::App& group, command_context& context, const std::string& action, const char* help) {
  const auto [command, given] = add_verb(group, context, action.c_str(), help, start_run_job);
  given->action = action;
  given->filter.add_to(*command);
  if (action == "signal") {
    command->add_option("TYPE", given->type, "The name of the signal")->required()->option_text(" ");
    command->add_option("FIELDS", given->fields, fields_help)->option_text(" ");
  } else if (action != "retry") {
    command->add_option("--reason", given->reason, "Recorded in each run")->option_text("TEXT");
  }
  command->add_option("--id", given->id, "An id never starts a second job")->option_text("ID");
  command->add_flag("--yes", given->is_confirmed, "Do not ask first");
  command->add_flag("--detach", given->is_detached, "Do not wait for the end of the job");
}

}  // namespace

void add_jobs(CLI::App& app, command_context& context) {
  auto& group = *app.add_subcommand("jobs", "Cancel, retry or signal many workflow runs");
  group.require_subcommand(1);
  group.fallthrough();
  add_job_action(group, context, "cancel", "Cancel all matching runs");
  add_job_action(group, context, "terminate", "End all matching runs without compensations");
  add_job_action(group, context, "retry", "Retry all matching runs");
  add_job_action(group, context, "signal", "Send a signal to all matching runs");

  const auto [listing, listed] =
      add_verb(group, context, "list", "List the jobs, newest first", list_all_jobs);
  listing->add_option("--after", listed->after, "Continue where the previous page ended")
      ->option_text("CURSOR");
  listing->add_option("--count", listed->count, "Maximum number of jobs (100)")
      ->check(CLI::Range(1, 1000))
      ->option_text("N");
  for (const auto& [command, given] :
       {add_verb(group, context, "show", "Show a job's progress and refusals", show_one_job),
        add_verb(group, context, "wait", "Follow a job until it ends", wait_for_job),
        add_verb(group, context, "stop", "Let a job send no further requests", stop_one_job)})
    command->add_option("ID", given->id, "As listed by `posthorn jobs list`")->required()->option_text(" ");
}

}  // namespace posthorn
