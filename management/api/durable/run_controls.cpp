// Starts, updates, resets and exports the run of a workflow.
//
//   POST /api/workflows/KIND/ID/start    {"input": {}, "reuse": "new", "signal": {"type": "Add", "body": {}}}
//   POST /api/workflows/KIND/ID/update   {"type": "ChangePlan", "body": {}}
//   POST /api/workflows/KIND/ID/reset    {"step": 3, "confirm": TOKEN}
//   GET  /api/workflows/KIND/ID/export?only=open
#include "base/answer_field.hpp"
#include "base/json_numbers.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "durable/workflows/export_format.hpp"
#include "management/api/core/background_request.hpp"
#include "management/api/core/given_values.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/durable/run_request.hpp"
#include "net/http/query.hpp"

#include <memory>

namespace posthorn::http {
namespace {

response response_of_answer(const typed_json& answer) {
  const bool is_empty = answer.type == requests::done_type || answer.json.empty();
  const auto type = json_text(boost::json::value(answer.type));
  return {200,
          "application/json",
          R"({"type":)" + type + R"(,"body":)" + (is_empty ? "null" : answer.json) + '}',
          {}};
}

void respond_with_reply_of_run(const actor_request& request, bool is_update, const responder& answer) {
  const auto take = [is_update, answer](const std::optional<typed_json>& reply) {
    if (auto no = failure_of_run(reply)) return answer(std::move(*no));
    if (reply->type == requests::conflict_type) return answer(key_conflict());
    answer(is_update ? response_of_answer(*reply) : response{200, "application/json", reply->json, {}});
  };
  request.ask(actor_request::wait_max, take, answer);
}

// Queries one page after the other, and responds with all of them.
class run_download : public std::enable_shared_from_this<run_download> {
public:
  run_download(const call& asked, bool is_only_if_open, responder answer)
      : query_{request_to_run(asked, requests::history_type, {})},
        file_{percent_encoded(asked["kind"] + '-' + asked["id"]) + ".jsonl"},
        is_only_if_open_{is_only_if_open},
        later_{asked.later},
        answer_{std::move(answer)} {}

  void query_page() {
    query_.set_body(pages_.query());
    const auto take = [self = shared_from_this()](const std::optional<typed_json>& reply) {
      (*self->later_)([self, reply] { self->on_page(reply); });
    };
    query_.ask(actor_request::wait_max, take, answer_);
  }

private:
  void on_page(const std::optional<typed_json>& reply) {
    if (!reply) return answer_(error_response(504, "the run did not reply in time: try again"));
    if (is_only_if_open_ && reply->detail == error_detail::not_found)
      return respond(workflows::end_of_export(0));
    if (auto no = failure_of_run(reply)) return answer_(std::move(*no));
    const auto is_complete = pages_.add(reply->json);
    if (!is_complete) return answer_(error_response(503, is_complete.error().text));
    if (is_only_if_open_ && !pages_.is_open()) return respond(workflows::end_of_export(0));
    *is_complete ? respond(pages_.take_export()) : query_page();
  }

  void respond(std::string text) const {
    answer_({200,
             "application/x-ndjson",
             std::move(text),
             {{"Content-Disposition", "attachment; filename=" + file_}}});
  }

  actor_request query_;
  const std::string file_;
  const bool is_only_if_open_;
  const run_later* const later_;
  const responder answer_;
  workflows::page_collector pages_;
};

}  // namespace

void start_workflow_run(const call& asked, const responder& answer) {
  if (auto no = refusal_to_change_run(asked)) return answer(std::move(*no));
  const auto kind = asked.node.durable->describe_kind(asked["kind"]);
  if (!kind) return answer(no_such_kind(asked, asked["kind"]));
  const auto fields = start_in_body(asked, *kind);
  if (!fields) return answer(error_response(fields.error()));
  auto request = request_to_run(asked, requests::start_type, *fields);
  if (const auto& key = asked.request.idempotency_key) request.set_key(*key);
  const auto* const signal = fields->if_contains("signal");
  respond_with_reply_of_run(request, signal != nullptr && kind->is_update(text_at(*signal, "type")), answer);
}

void update_workflow_run(const call& asked, const responder& answer) {
  if (auto no = refusal_to_change_run(asked)) return answer(std::move(*no));
  const auto kind = asked.node.durable->describe_kind(asked["kind"]);
  if (!kind) return answer(no_such_kind(asked, asked["kind"]));
  auto given = given_values::in_body(asked.request);
  const auto type = given.text("type");
  const auto* const body = given.find("body");
  if (const auto wrong = given.fault()) return answer(error_response(*wrong));
  if (!type)
    return answer(
        error_response(400, R"(an update is such as {"type": "ChangePlan", "body": {"plan": "pro"}})"));
  if (!kind->is_update(*type)) {
    std::string names;
    for (const auto& name : kind->updates) names += (names.empty() ? ": it has " : ", ") + name;
    return answer(error_response(
        400, "the workflow " + in_quotes(kind->name) + " has no update " + in_quotes(*type) + names));
  }
  typed_json message{*type, body == nullptr ? "{}" : with_digits_of(asked.request.body, json_text(*body))};
  const auto run = actor_in_path(asked);
  if (const auto fits = asked.node.durable->check_message(run, message); !fits)
    return answer(error_response(fits.error()));
  actor_request request{asked, run, std::move(message)};
  request.require_reply();
  if (const auto& key = asked.request.idempotency_key) request.set_key(*key);
  respond_with_reply_of_run(request, /*is_update=*/true, answer);
}

// The plan shows steps, so a reset also needs the permission to read the run.
void reset_workflow_run(const call& asked, const responder& answer) {
  if (auto no = refusal_to_see(asked, "/", actor_in_path(asked))) return answer(std::move(*no));
  if (auto no = refusal_to_change_run(asked)) return answer(std::move(*no));
  auto given = given_values::in_body(asked.request);
  const auto step = given.number("step", 1, UINT32_MAX);
  const auto token = given.text("confirm");
  if (const auto wrong = given.fault()) return answer(error_response(*wrong));
  if (!step)
    return answer(
        error_response(400, R"(a reset needs the first step that runs again, such as {"step": 3})"));
  boost::json::object fields;
  fields["step"] = *step;
  if (token) fields["confirm"] = *token;
  respond_with_reply_of_run(request_to_run(asked, requests::reset_type, fields), /*is_update=*/false, answer);
}

void export_workflow_run(const call& asked, const responder& answer) {
  if (auto no = refusal_to_see(asked, "/", actor_in_path(asked))) return answer(std::move(*no));
  if (auto no = refusal_of_workflow(asked)) return answer(std::move(*no));
  auto given = given_values::in_query(asked.request);
  const auto only = given.text("only");
  if (const auto wrong = given.fault()) return answer(error_response(*wrong));
  if (only && only != "open") return answer(error_response(400, "'only' must be open"));
  std::make_shared<run_download>(asked, only.has_value(), answer)->query_page();
}

}  // namespace posthorn::http
