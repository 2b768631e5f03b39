#include "posthorn/run_search.hpp"

#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/turns/json_bodies.hpp"

#include <algorithm>

namespace posthorn {

namespace {

using search_time = std::chrono::system_clock::time_point;

boost::json::object json_of_filter(const run_filter& filter) {
  boost::json::object out{{"workflow", filter.workflow}};
  auto& attributes = out["attributes"].emplace_object();
  for (const auto& [name, value] : filter.attributes) attributes[name] = value;
  if (!filter.states.empty()) out["states"] = boost::json::array(filter.states.begin(), filter.states.end());
  const auto add_time = [&out](const char* name, const std::optional<search_time>& time) {
    if (time)
      out[name] =
          std::chrono::floor<std::chrono::milliseconds>(std::max(*time, search_time{}).time_since_epoch())
              .count();
  };
  add_time("started_from", filter.started_from);
  add_time("started_before", filter.started_before);
  add_time("ended_from", filter.ended_from);
  add_time("ended_before", filter.ended_before);
  return out;
}

search_time search_time_at(const boost::json::value& from, std::string_view name) {
  return search_time{std::chrono::milliseconds{number_at(from, name)}};
}

std::optional<search_time> end_time_in(const boost::json::value& from) {
  return part(from, "ended_at").is_null() ? std::nullopt : std::optional{search_time_at(from, "ended_at")};
}

run_page run_page_in(const boost::json::value& reply) {
  run_page out{{}, text_at(reply, "next"), number_at(reply, "examined")};
  for (const auto& run : items_at(reply, "runs")) {
    out.runs.push_back({text_at(run, "name"),
                        text_at(run, "state"),
                        search_time_at(run, "started_at"),
                        end_time_in(run),
                        {}});
    for (const auto& [name, value] : part(run, "attributes").as_object())
      out.runs.back().attributes.emplace(name, value.as_string());
  }
  return out;
}

run_count run_count_in(const boost::json::value& reply) {
  return {number_at(reply, "count"), part(reply, "exact") == true};
}

job_report job_report_in(const boost::json::value& job) {
  job_report out{text_at(job, "id"),
                 text_at(job, "action"),
                 text_at(part(job, "filter"), "workflow"),
                 text_at(job, "state"),
                 text_at(job, "problem"),
                 number_at(job, "matched"),
                 number_at(job, "done"),
                 number_at(job, "refused"),
                 number_at(job, "unanswered"),
                 {},
                 search_time_at(job, "created_at"),
                 end_time_in(job)};
  for (const auto& group : items_at(job, "refusals")) {
    out.refusals.push_back({text_at(group, "reason"), number_at(group, "count"), {}});
    for (const auto& run : items_at(group, "runs")) out.refusals.back().runs.emplace_back(run.as_string());
  }
  return out;
}

job_page job_page_in(const boost::json::value& reply) {
  job_page out{{}, text_at(reply, "next")};
  for (const auto& job : items_at(reply, "jobs")) out.jobs.push_back(job_report_in(job));
  return out;
}

template <class Reply>
result<Reply> make_search_call(const detail::search_calls& call, std::string_view operation,
                               const boost::json::object& arguments,
                               Reply (*read)(const boost::json::value&)) {
  const auto text = call(operation, json_text(arguments));
  if (!text) return text.error();
  return read(json_value(*text).value());
}

result<job_report> create_run_job(const detail::search_calls& call, boost::json::object arguments,
                                  const run_filter& filter, const job_options& options) {
  arguments["filter"] = json_of_filter(filter);
  arguments["reason"] = options.reason;
  if (!options.id.empty()) arguments["id"] = options.id;
  return make_search_call(call, "jobs.create", arguments, job_report_in);
}

}  // namespace

result<run_page> run_search::page(const run_filter& filter, std::size_t count_max,
                                  std::string_view after) const {
  return make_search_call(call_, "runs.search",
                          {{"filter", json_of_filter(filter)}, {"count", count_max}, {"after", after}},
                          run_page_in);
}

result<run_count> run_search::count(const run_filter& filter) const {
  return make_search_call(call_, "runs.count", {{"filter", json_of_filter(filter)}}, run_count_in);
}

result<job_report> run_jobs::cancel(const run_filter& filter, const job_options& options) const {
  return create_run_job(call_, {{"action", "cancel"}}, filter, options);
}

result<job_report> run_jobs::terminate(const run_filter& filter, const job_options& options) const {
  return create_run_job(call_, {{"action", "terminate"}}, filter, options);
}

result<job_report> run_jobs::retry(const run_filter& filter, const job_options& options) const {
  return create_run_job(call_, {{"action", "retry"}}, filter, options);
}

result<job_report> run_jobs::signal_flat(const run_filter& filter, capnp::StructSchema schema,
                                         const typed_message& message, const job_options& options) const {
  result<boost::json::value> body;
  try {
    body = json_value(json_body_of(schema, message.body));
  } catch (const std::exception& why) {
    body = refused(why.what());
  }
  if (!body) return with_context("the signal cannot be written as JSON: ", body.error());
  const boost::json::object sent{{"type", struct_name(schema)}, {"body", *body}};
  return create_run_job(call_, {{"action", "signal"}, {"signal", sent}}, filter, options);
}

result<job_report> run_jobs::get(std::string_view id) const {
  return make_search_call(call_, "jobs.get", {{"id", id}}, job_report_in);
}

result<job_report> run_jobs::stop(std::string_view id) const {
  return make_search_call(call_, "jobs.stop", {{"id", id}}, job_report_in);
}

result<job_page> run_jobs::list(std::size_t count_max, std::string_view after) const {
  return make_search_call(call_, "jobs.list", {{"count", count_max}, {"after", after}}, job_page_in);
}

}  // namespace posthorn
