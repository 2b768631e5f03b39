#include "durable/controls/search/search_feature.hpp"

#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/node_context.hpp"
#include "durable/controls/core/control_hub.hpp"
#include "durable/controls/search/job_actor.hpp"
#include "durable/controls/search/run_search.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/turns/key_epochs.hpp"

#include <algorithm>

namespace posthorn::search {

namespace {

using control::argument_reader, control::call_failure, control::caller, control::completion,
    control::control_call, control::failure_kind, control::throw_invalid;

constexpr std::size_t job_id_size_max = 128, made_job_id_size = 16, job_reason_size_max = 1000,
                      job_signal_size_max = std::size_t{64} << 10U;
constexpr std::int64_t usual_page_size = 100;

bool sees_everything(const caller& by) { return !by.permissions || (by.who && by.who->may_administer()); }

// --- searches ---

run_query query_of(const node_context& node, const argument_reader& given, const caller& by) {
  run_query out{run_conditions::read(read_object(given, "filter"))};
  const auto& kind = out.filter.workflow;
  if (!sees_everything(by)) out.readable = permitted_names{*by.permissions, permission::read};
  if (out.readable.is_nothing()) by.require(permission::read, kind + '/');
  if (is_internal_actor(kind) || !node.durable->knows(kind + "/0"))
    throw call_failure{failure_kind::not_found, "there is no workflow " + in_quotes(kind)};
  return out;
}

void answer_search(node_context& node, const run_query& query, const completion& done,
                   const std::function<boost::json::object(found_runs&)>& show) {
  // The number of examined rows would reveal runs that the user may not read.
  search_runs(node, query,
              [done, show, shows_cost = query.readable.is_everything()](result<found_runs> found) {
                if (!found) return done({.failure = call_failure{found.error()}});
                auto out = show(*found);
                if (shows_cost) out["examined"] = found->examined;
                done({std::move(out)});
              });
}

void call_search(node_context& node, const control_call& call, const completion& done) {
  const argument_reader given{call.arguments, {"filter", "count", "after"}};
  auto query = query_of(node, given, call.by);
  query.page_size =
      static_cast<std::size_t>(given.number("count", 1, run_query::page_size_max).value_or(usual_page_size));
  query.from = read_cursor(query.filter.order(), given.text_or("after"));
  answer_search(node, query, done, [order = query.filter.order()](found_runs& found) {
    boost::json::array runs;
    for (auto& [position, run] : found.runs) runs.push_back(std::move(run));
    boost::json::object out{{"runs", std::move(runs)}, {"next", nullptr}};
    if (found.next) out["next"] = cursor_text(order, *found.next);
    return out;
  });
}

void call_count(node_context& node, const control_call& call, const completion& done) {
  const auto query = query_of(node, argument_reader{call.arguments, {"filter"}}, call.by);
  answer_search(node, query, done, [at = node.clock.date()](const found_runs& found) {
    return boost::json::object{{"count", found.count}, {"exact", !found.next}, {"at", at}};
  });
}

// --- jobs ---

control::builtin_request job_request(const char* type, boost::json::object body, const caller& by) {
  body["account"] = by.account;
  body["sees_all"] = sees_everything(by);
  return {std::string{job_kind} + "/all", type, std::move(body)};
}

bool has_had_jobs(const node_context& node) { return node.access->snapshot()->revision_of(job_kind) != 0; }

std::string read_job_id(const argument_reader& given) {
  auto id = given.text("id");
  const auto is_allowed = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' ||
           c == '_' || c == '.';
  };
  // A URL could not name the job "..".
  if (id.size() > job_id_size_max || id.front() == '.' || !std::ranges::all_of(id, is_allowed))
    throw_invalid("the id of a job must have 1 to " + std::to_string(job_id_size_max) +
                  " letters, digits, '-', '_' and '.', and must not begin with '.'");
  return id;
}

std::string id_for_new_job(node_context& node, const argument_reader& given, const caller& by) {
  if (given.find("id") != nullptr) return read_job_id(given);
  const auto key = given.find("key") != nullptr ? given.text("key") : random_key(node);
  return requests::scoped_digest(by.account, key).substr(0, made_job_id_size);
}

// Every run gets a request of this type with this body.
struct job_action {
  std::string type, body;
  boost::json::object definition;  // It omits the body of a signal, which may be large.
  bool is_signal = false;
};

job_action read_signal_action(const boost::json::object& signal) {
  const auto type = argument_reader{signal, {"type", "body"}}.text("type");
  const auto body = signal.contains("body") ? json_text(signal.at("body")) : "{}";
  if (type.size() > envelope::name_size_max || body.size() > job_signal_size_max)
    throw_invalid("the signal of a job may have a type of 255 bytes and a body of 64 KiB");
  return {type, body, {{"action", "signal"}, {"signal", boost::json::object{{"type", type}}}}, true};
}

job_action read_action(const argument_reader& given, const std::string& id) {
  const auto action = given.text("action"), reason = given.text_or("reason");
  const bool ends_runs = action == "cancel" || action == "terminate";
  if (!ends_runs && action != "retry" && action != "signal")
    throw_invalid("the action must be cancel, terminate, retry or signal");
  if (!ends_runs && !reason.empty()) throw_invalid("only the actions cancel and terminate have a reason");
  if (reason.size() > job_reason_size_max)
    throw_invalid("a reason may have " + std::to_string(job_reason_size_max) + " bytes");
  if ((action == "signal") != (given.find("signal") != nullptr))
    throw_invalid(
        R"(the action signal, and no other, needs a field such as "signal": {"type": "Confirm", "body": {}})");
  if (action == "signal") return read_signal_action(read_object(given, "signal"));
  job_action out{std::string{requests::retry_type}, "{}", {{"action", action}}};
  if (!ends_runs) return out;
  out.type = action == "cancel" ? requests::cancel_type : requests::terminate_type;
  out.body = json_text(
      boost::json::object{{"reason", reason.empty() ? "requested by the job " + in_quotes(id) : reason}});
  if (!reason.empty()) out.definition["reason"] = reason;
  return out;
}

// These are the rules of broker/publishing/send_rights.hpp for a single request.
permitted_names writable_runs(const node_context& node, const caller& by, const std::string& kind,
                              bool is_signal) {
  constexpr std::string_view default_exchange = "amq.default";
  if (!by.permissions) return {};
  if (!is_signal && !(by.who && by.who->may_manage()))
    throw call_failure{failure_kind::forbidden,
                       "a job that cancels, terminates or retries runs needs the tag management"};
  if (!is_signal) by.require(permission::write, default_exchange);
  const bool is_served = node.access->snapshot()->service_of_kind(kind) != nullptr;
  if (is_served && by.may(permission::write, kind + '/')) return {};
  permitted_names out{*by.permissions, permission::write};
  if (out.is_nothing()) by.require(permission::write, kind + '/');
  return out;
}

void send_new_job(node_context& node, const control::builtin_request& request, const completion& done) {
  controls_of(node).use_kind(job_kind, [&node, request, done](control::call_outcome used) {
    if (used.failure) return done(std::move(used));
    controls_of(node).ask(request, done);
  });
}

void call_create_job(node_context& node, const control_call& call, const completion& done) {
  const argument_reader given{call.arguments, {"action", "filter", "id", "key", "reason", "signal"}};
  const auto id = id_for_new_job(node, given, call.by);
  auto action = read_action(given, id);
  auto query = query_of(node, given, call.by);
  action.definition["filter"] = query.filter.json();
  const boost::json::object task{
      {"query", query.json()},
      {"type", action.type},
      {"body", action.body},
      {"writable", writable_runs(node, call.by, query.filter.workflow, action.is_signal).json()}};
  const auto digest = requests::scoped_digest(call.by.account, json_text(action.definition) + action.body);
  const auto request = job_request(
      "create", {{"id", id}, {"digest", digest}, {"definition", action.definition}, {"task", task}}, call.by);
  // This node may lack the kind, so an empty search has its leaders check the workflow and the signal.
  run_query trial{{.workflow = query.filter.workflow, .started = {0, 0}}};
  if (action.is_signal) {
    trial.signal_type = action.type;
    trial.signal_body = action.body;
  }
  search_runs(node, std::move(trial), [&node, request, done](const result<found_runs>& checked) {
    checked ? send_new_job(node, request, done) : done({.failure = call_failure{checked.error()}});
  });
}

void ask_about_job(const char* type, node_context& node, const control_call& call, const completion& done) {
  const auto id = read_job_id(argument_reader{call.arguments, {"id", "key"}});
  if (!has_had_jobs(node)) throw no_such_job(id);
  controls_of(node).ask(job_request(type, {{"id", id}}, call.by), done);
}

void call_get_job(node_context& node, const control_call& call, const completion& done) {
  ask_about_job("get", node, call, done);
}

void call_stop_job(node_context& node, const control_call& call, const completion& done) {
  ask_about_job("stop", node, call, done);
}

void call_list_jobs(node_context& node, const control_call& call, const completion& done) {
  const argument_reader given{call.arguments, {"count", "after"}};
  const auto count = given.number("count", 1, run_query::page_size_max).value_or(usual_page_size);
  const auto after = given.text_or("after");
  if (!after.empty() && (after.size() > job_id_size_max || !parse_json(after).value.is_uint64()))
    throw_invalid("'after' must be the 'next' of the previous page");
  if (!has_had_jobs(node))
    return done({boost::json::object{{"jobs", boost::json::array{}}, {"next", nullptr}}});
  controls_of(node).ask(job_request("list", {{"count", count}, {"after", after}}, call.by), done);
}

}  // namespace

control::builtin_feature search_feature() {
  return {.kind = job_kind,
          .operations = {{"runs.search", call_search},
                         {"runs.count", call_count},
                         {"jobs.create", call_create_job},
                         {"jobs.get", call_get_job},
                         {"jobs.stop", call_stop_job},
                         {"jobs.list", call_list_jobs}},
          .complete_kind = add_job_handlers};
}

}  // namespace posthorn::search
