// The runs of workflows. A run is the durable actor KIND/ID.
//
//   GET  /api/workflows/KIND?state=running&after=NAME&count=100
//   GET  /api/workflows/KIND/ID?after=STEP&count=100     its input, its result and its steps
//   POST /api/workflows/KIND/ID/signal   {"type": "Confirm", "body": {}}
//   POST /api/workflows/KIND/ID/cancel   {"reason": "a duplicate"}
//   POST /api/workflows/KIND/ID/retry
//   POST /api/workflows/KIND/ID/skip        {"step": 7}
//   POST /api/workflows/KIND/ID/terminate   {"reason": "undone by hand"}
//
// Showing a run requires the permission to read its name, and changing one to write to the default exchange.
#include "access/service_rights.hpp"
#include "base/answer_field.hpp"
#include "base/json_numbers.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "management/api/core/background_request.hpp"
#include "management/api/core/given_values.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/durable/actors_at_leaders.hpp"
#include "management/api/durable/run_request.hpp"

#include <algorithm>
#include <array>
#include <map>

namespace posthorn::http {
namespace {

// A run moves through these from left to right, unless it is retried. A list reads them in this order, so it
// does not miss a run that changes its state meanwhile.
constexpr std::array<std::string_view, 7> run_states{"running",
                                                     "compensating",
                                                     "completed",
                                                     "failed",
                                                     "cancelled",
                                                     "terminated",
                                                     requests::compensation_failed};
constexpr std::size_t run_page_default = 100, run_page_max = 1000;
// The command line waits five seconds for the response to a GET.
constexpr std::chrono::seconds steps_wait{4};
// The query before a signal may wait for several slow commits of the run.
constexpr std::chrono::seconds signal_check_wait{15};

void command_run(const call& asked, std::string_view type, const boost::json::object& fields,
                 const responder& answer) {
  const auto take = [answer](const auto& reply) { answer(failure_of_run(reply).value_or(done())); };
  request_to_run(asked, type, fields).ask(actor_request::wait_max, take, answer);
}

void end_run(const call& asked, std::string_view type, const responder& answer) {
  const bool owns_run =
      type == requests::cancel_type && may_cancel_run(*asked.permissions("/"), actor_in_path(asked));
  if (auto no = owns_run ? refusal_of_workflow(asked) : refusal_to_change_run(asked))
    return answer(std::move(*no));
  auto given = given_values::in_body(asked.request);
  const auto reason = given.text("reason").value_or("requested by the user " + in_quotes(asked.who->name));
  if (const auto wrong = given.fault()) return answer(error_response(*wrong));
  command_run(asked, type, {{"reason", reason}}, answer);
}

response page_of_runs(const actors_at_leaders& actors, actor_selection which, const std::string& only_state) {
  const auto count = which.count_max++;  // One more tells whether another page follows.
  std::map<std::string, std::string_view> states;
  for (const auto state : run_states) {
    if (!only_state.empty() && state != only_state) continue;
    which.value = state;
    const bool is_problem = state == requests::compensation_failed;
    which.index = is_problem ? requests::run_problem_index : requests::run_state_index;
    const auto names = actors.select(which);
    // A sweep may still be building this index for an older store. Its runs are also in the other one.
    if (!names && is_problem && only_state.empty()) continue;
    if (!names) return failure_at_leaders(names.error());
    for (const auto& name : *names) states[name] = state;
  }
  boost::json::array runs;
  for (auto run = states.begin(); run != states.end() && runs.size() < count; ++run)
    runs.push_back(boost::json::object{{"name", text_of(run->first)}, {"state", text_of(run->second)}});
  boost::json::object out;
  out["next"] = states.size() > count ? part(runs.back(), "name") : boost::json::value(nullptr);
  out["runs"] = std::move(runs);
  return json_response(out);
}

}  // namespace

void list_workflow_runs(const call& asked, const responder& answer) {
  if (auto no = refusal_of_workflow(asked)) return answer(std::move(*no));
  auto given = given_values::in_query(asked.request);
  const auto state = given.text("state").value_or("");
  actor_selection which;
  which.prefix = asked["kind"] + '/';
  which.after = given.text("after").value_or("");
  which.count_max = given.number("count", 1, run_page_max).value_or(run_page_default);
  if (const auto wrong = given.fault()) return answer(error_response(*wrong));
  if (!state.empty() && std::find(run_states.begin(), run_states.end(), state) == run_states.end())
    return answer(error_response(400,
                                 "'state' must be running, compensating, completed, failed, cancelled, "
                                 "terminated or compensation_failed"));
  answer_by_errand(asked, answer, [actors = actors_at_leaders{asked}, which, state](repair_view&) {
    return page_of_runs(actors, which, state);
  });
}

void show_workflow_run(const call& asked, const responder& answer) {
  if (auto no = refusal_to_see(asked, "/", actor_in_path(asked))) return answer(std::move(*no));
  if (auto no = refusal_of_workflow(asked)) return answer(std::move(*no));
  auto given = given_values::in_query(asked.request);
  const boost::json::object page{{"after", given.number("after", 0, UINT32_MAX).value_or(0)},
                                 {"count", given.number("count", 1, run_page_max).value_or(run_page_default)},
                                 {"links", 1}};
  if (const auto wrong = given.fault()) return answer(error_response(*wrong));
  const auto take = [answer](const std::optional<typed_json>& reply) {
    if (auto no = failure_of_run(reply)) return answer(std::move(*no));
    answer({200, "application/json", reply->json, {}});
  };
  request_to_run(asked, requests::steps_type, page).ask(steps_wait, take, answer);
}

// The run is queried first, because a signal to a mistyped id or to a finished run would be lost unnoticed.
void signal_workflow_run(const call& asked, const responder& answer) {
  if (auto no = refusal_to_change_run(asked)) return answer(std::move(*no));
  auto given = given_values::in_body(asked.request);
  const auto type = given.text("type");
  const auto* const body = given.find("body");
  if (const auto wrong = given.fault()) return answer(error_response(*wrong));
  if (!type || type->starts_with("posthorn."))
    return answer(error_response(400, R"(a signal is such as {"type": "Confirm", "body": {"by": "anna"}})"));
  if (const auto kind = asked.node.durable->describe_kind(asked["kind"]); kind && kind->is_update(*type))
    return answer(error_response(400, in_quotes(*type) + " is not a signal: send it as an update"));
  typed_json message{*type, body == nullptr ? "{}" : with_digits_of(asked.request.body, json_text(*body))};
  const auto run = actor_in_path(asked);
  if (const auto fits = asked.node.durable->check_message(run, message); !fits)
    return answer(error_response(fits.error()));
  actor_request signal{asked, run, std::move(message)};
  const auto& key = asked.request.idempotency_key;
  if (key) signal.set_key(*key);
  const auto take = [signal, run, has_key = key.has_value(), later = asked.later,
                     answer](const std::optional<typed_json>& reply) {
    if (!reply) return answer(error_response(503, "the run is busy, and the signal was not sent: try again"));
    if (auto no = failure_of_run(reply)) return answer(std::move(*no));
    const auto shown = json_value(reply->json);
    const auto state = shown ? text_at(*shown, "state") : "";
    // A signal with a key may repeat the one that has ended the run.
    if (!has_key && state != "running" && state != "stopped")
      return answer(error_response(409, "the run " + in_quotes(run) + " is " + state));
    (*later)([signal, has_key, answer] {
      if (has_key) return signal.send_with_used_key(done(), answer);
      signal.send(done(), answer);
    });
  };
  request_to_run(asked, requests::steps_type, {{"after", 0}, {"count", 1}})
      .ask(signal_check_wait, take, answer);
}

void cancel_workflow_run(const call& asked, const responder& answer) {
  end_run(asked, requests::cancel_type, answer);
}

void terminate_workflow_run(const call& asked, const responder& answer) {
  end_run(asked, requests::terminate_type, answer);
}

void skip_workflow_step(const call& asked, const responder& answer) {
  if (auto no = refusal_to_change_run(asked)) return answer(std::move(*no));
  auto given = given_values::in_body(asked.request);
  boost::json::object fields;
  if (const auto step = given.number("step", 1, UINT32_MAX)) fields["step"] = *step;
  if (const auto wrong = given.fault()) return answer(error_response(*wrong));
  command_run(asked, requests::skip_type, fields, answer);
}

void retry_workflow_run(const call& asked, const responder& answer) {
  if (auto no = refusal_to_change_run(asked)) return answer(std::move(*no));
  command_run(asked, requests::retry_type, {}, answer);
}

}  // namespace posthorn::http
