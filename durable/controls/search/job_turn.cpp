#include "durable/controls/search/job_turn.hpp"

#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/node_context.hpp"
#include "durable/controls/core/control_hub.hpp"
#include "durable/controls/search/run_search.hpp"
#include "durable/kinds/node_parts.hpp"
#include "mailbox/message/properties.hpp"

#include <caf/telemetry/metric_registry.hpp>

namespace posthorn::search {

namespace {

constexpr std::string_view job_map = "jobs", job_task_key = "task";
constexpr std::chrono::milliseconds job_tick_period{5000}, job_retention = std::chrono::days{7};
constexpr std::uint64_t open_jobs_max = 100;

// All these keys have 20 digits.
std::string list_key_of(const job_record& job) { return std::to_string(~job.number); }

void put_json(raw_turn& turn, std::string_view map, std::string_view key, const boost::json::value& value) {
  turn.map_put(map, key, control::json_message("", json_text(value)));
}

// This is the state of the actor.
struct job_counts {
  explicit job_counts(const raw_turn& turn) {
    const boost::json::value state = control::object_in(turn.state_bytes());
    created = number_at(state, "created");
    open = number_at(state, "open");
  }
  void save(raw_turn& turn) const { control::set_json_state(turn, {{"created", created}, {"open", open}}); }

  std::uint64_t created = 0, open = 0;
};

void add_search_result(boost::json::object& message, const result<found_runs>& found) {
  if (!found) {
    message[found.error().code == errc::refused ? "failure" : "problem"] = found.error().text;
    return;
  }
  if (found->next) message["next"] = position_text(*found->next);
  auto& positions = message["positions"].emplace_array();
  for (const auto& [position, run] : found->runs) positions.emplace_back(position_text(position));
}

}  // namespace

std::optional<job_record> find_job(const raw_turn& turn, std::string_view id) {
  const auto stored =
      id.empty() || id.size() > actor_entry::key_size_max ? std::nullopt : turn.map_get(job_map, id);
  return stored ? std::optional{job_record::read(control::object_in(*stored))} : std::nullopt;
}

// --- counting ---

void job_turn::on_create(const boost::json::value& task) {
  job_counts counts{turn_};
  if (counts.open >= open_jobs_max) {
    throw control::call_failure{
        overloaded(std::to_string(open_jobs_max) + " jobs have not ended yet: wait, or stop one")};
  }
  job_.number = ++counts.created;
  ++counts.open;
  counts.save(turn_);
  put_json(turn_, job_.token, job_task_key, task);
  put_json(turn_, job_list_map, list_key_of(job_), boost::json::object{{"id", job_.id}});
  set_tick(job_tick_period);
  advance();
  start_search();
  report_event("created", " by user " + in_quotes(job_.account) + " to " +
                              text_at(job_.definition, "action") + " runs of " + in_quotes(job_.workflow()));
}

void job_turn::start_search() const {
  auto query = run_query::read(part(read(job_task_key), "query").as_object());
  query.filter.started.before = std::min(query.filter.started.before, job_.created_at + 1);
  query.from = read_position(job_.position);
  query.page_size = run_query::page_size_max;
  control::builtin_request request{turn_.self(), std::string{job_found_type}, address()};
  request.body["from"] = job_.position;
  search_runs(node_, std::move(query), [&node = node_, request](const result<found_runs>& found) mutable {
    add_search_result(request.body, found);
    // If this request fails, the next tick searches again.
    controls_of(node).ask(
        request, [](const control::call_outcome&) {}, job_tick_period);
  });
}

void job_turn::on_found(const boost::json::value& message) {
  if (job_.state != job_state::counting || text_at(message, "from") != job_.position) return;
  const auto failure = text_at(message, "failure");
  job_.problem = failure.empty() ? text_at(message, "problem") : failure;
  if (!failure.empty()) job_.state = job_state::failed;
  if (job_.problem.empty()) {
    store_batches(items_at(message, "positions"));
    job_.position = text_at(message, "next");
    if (job_.position.empty()) job_.state = job_state::running;
    if (job_.state == job_state::counting) start_search();
  }
  advance();
}

void job_turn::store_batches(const boost::json::array& positions) {
  job_.matched += positions.size();
  for (std::size_t first = 0; first < positions.size(); first += job_record::batch_size) {
    const auto last = std::min(first + job_record::batch_size, positions.size());
    boost::json::object batch;
    batch["positions"] = boost::json::array(positions.begin() + first, positions.begin() + last);
    put_json(turn_, job_.token, std::to_string(job_.batch_count++), batch);
  }
}

// --- sending ---

std::vector<job_turn::target> job_turn::runs_of(std::uint64_t batch) const {
  const auto filter = run_conditions::read(job_.definition.at("filter").as_object());
  const auto stored = read(std::to_string(batch));
  std::vector<target> out;
  for (const auto& text : items_at(stored, "positions")) {
    const auto position = read_position(text.as_string());
    const auto run = run_position::read(filter.order(), position).value();
    out.push_back({filter.workflow + '/' + std::string{run.id}, run.started_at});
  }
  return out;
}

// After a restart, a job may continue before the program has added its kinds.
bool job_turn::check_workflow() {
  const auto kind = job_.workflow();
  if (node_.access->snapshot()->is_deleted_kind(kind)) {
    job_.problem = "the service of the workflow " + in_quotes(kind) + " was deleted";
    job_.state = job_state::failed;
    return false;
  }
  const bool is_known = node_.durable->knows(kind + "/0");
  if (job_.state == job_state::running) job_.problem.clear();
  if (!is_known) job_.problem = "no program runs the kind " + in_quotes(kind) + " now";
  return is_known;
}

void job_turn::advance() {
  if (job_.may_send_batch() && check_workflow()) {
    send_batch();
    // A turn sends one batch, so that it is short even if all requests are refused at once.
    if (job_.may_send_batch())
      control::post_to_builtin(turn_, {turn_.self(), std::string{job_send_type}, address()});
  }
  if (job_.open.empty() && job_.state == job_state::running && job_.sent_batch_count == job_.batch_count) {
    expects(job_.done + job_.refused + job_.unanswered == job_.matched, "each run of a job has one outcome");
    job_.state = job_state::done;
    job_.problem.clear();
  }
  if (job_.open.empty() && !job_.is_active() && job_.ended_at == 0) end();
  put_json(turn_, job_map, job_.id, job_.stored());
}

void job_turn::send_batch() {
  const auto task = read(job_task_key);
  const auto writable = permitted_names::read(items_at(task, "writable"));
  const auto type = text_at(task, "type"), body = text_at(task, "body");
  const auto batch = job_.sent_batch_count++;
  const auto runs = runs_of(batch);
  for (std::size_t index = 0; index < runs.size(); ++index) {
    const auto& run = runs[index];
    if (!writable.contains(run.name)) {
      refuse(run.name, "the job's user has no write access to the run");
      continue;
    }
    auto place = address();
    place["run"] = batch * job_record::batch_size + index;
    const auto correlation = requests::correlation_for(turn_.self(), requests::step_prefix, json_text(place));
    const field_table headers{{std::string{requests::reply_always_header}, field_value::of_bool(true)},
                              {std::string{requests::only_run_header}, field_value::of_long(run.started_at)}};
    try {
      turn_.post_raw(run.name, control::json_message(type, body),
                     {.correlation = correlation, .with_reply_to = true, .headers = &headers});
      job_.open[batch].waiting.set(index);
    } catch (const turn_error& why) {
      refuse(run.name, why.what());
    }
  }
}

void job_turn::refuse(const std::string& run, const std::string& reason) {
  ++job_.refused;
  job_.note_reason(run, reason);
  count_run("refused");
}

void job_turn::on_reply(std::uint64_t batch, std::size_t index) {
  if (!job_.close_request(batch, index)) return;
  if (text_property(turn_.message().properties(), property::type) == error_reply_type) {
    refuse(runs_of(batch).at(index).name, error_in(turn_.message()));
  } else {
    ++job_.done;
    count_run("done");
  }
  advance();
}

void job_turn::on_tick() {
  if (job_.ended_at != 0) return forget_if_due();
  set_tick(job_tick_period);
  if (!job_.is_active() || check_workflow()) expire_requests();
  if (job_.state == job_state::counting) start_search();
  advance();
}

void job_turn::expire_requests() {
  for (auto& [batch, open] : job_.open) {
    if (++open.tick_count <= job_record::ticks_max) continue;
    const auto runs = runs_of(batch);
    for (std::size_t index = 0; index < runs.size(); ++index) {
      if (!open.waiting.test(index)) continue;
      ++job_.unanswered;
      job_.note_reason(runs[index].name, "the run did not reply within a minute; it keeps the request");
      count_run("unanswered");
    }
  }
  std::erase_if(job_.open, [](const auto& one) { return one.second.tick_count > job_record::ticks_max; });
}

// --- ending ---

void job_turn::on_stop(const std::string& account) {
  if (!job_.is_active()) return;
  job_.state = job_state::stopped;
  job_.problem.clear();
  node_.log(log_severity::info,
            one_line("user " + in_quotes(account) + " stops the job " + in_quotes(job_.id)));
  advance();
}

void job_turn::end() {
  job_counts counts{turn_};
  --counts.open;
  counts.save(turn_);
  job_.ended_at = turn_.now();
  turn_.map_clear(job_.token);
  set_tick(job_retention);
  report_event(name_of(job_.state), ": " + std::to_string(job_.done) + " of " + std::to_string(job_.matched) +
                                        " runs have accepted its request");
}

// An earlier tick may have been in the mailbox when the job ended.
void job_turn::forget_if_due() {
  const auto left = std::chrono::milliseconds{job_.ended_at - turn_.now()} + job_retention;
  if (left.count() > 0) return set_tick(std::min(left, job_retention));
  turn_.map_erase(job_map, job_.id);
  turn_.map_erase(job_list_map, list_key_of(job_));
}

// --- storage and metrics ---

boost::json::value job_turn::read(std::string_view key) const {
  return control::object_in(turn_.map_get(job_.token, key).value());
}

void job_turn::set_tick(std::chrono::milliseconds after) {
  turn_.remind_raw(std::to_string(job_.number), after,
                   control::json_message(job_tick_type, json_text(address())), {});
}

void job_turn::count_run(const char* outcome) const {
  node_.system.metrics()
      .counter_family("posthorn", "workflow-job-runs", {"outcome"}, "Runs that jobs have handled.", "1", true)
      ->get_or_add({{"outcome", std::string{outcome}}})
      ->inc();
}

void job_turn::report_event(std::string_view event, const std::string& details) const {
  const std::string name{event};
  node_.system.metrics()
      .counter_family("posthorn", "workflow-jobs", {"event"}, "Jobs on runs that were created or ended.", "1",
                      true)
      ->get_or_add({{"event", name}})
      ->inc();
  node_.log(log_severity::info, one_line("job " + in_quotes(job_.id) + ' ' + name + details));
}

}  // namespace posthorn::search
