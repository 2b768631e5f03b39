#include "durable/workflows/run_report.hpp"

#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/node_context.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/turns/joined_reason.hpp"
#include "durable/turns/json_bodies.hpp"
#include "durable/workflows/run_links.hpp"
#include "durable/workflows/run_turn.hpp"
#include "durable/workflows/step_heartbeats.hpp"
#include "durable/workflows/step_states.hpp"

#include <algorithm>
#include <array>
#include <functional>

namespace posthorn::workflows {

namespace {

namespace json = boost::json;

constexpr std::size_t shown_size_max = std::size_t{64} << 10, shown_steps_max = 1000, shown_depth_max = 32;

json::value parsed_body(std::span<const std::byte> body) {
  return parse_json({reinterpret_cast<const char*>(body.data()), body.size()}, shown_depth_max).value;
}

std::uint64_t number_field(const json::value& from, std::string_view name, std::uint64_t otherwise) {
  const auto* const field = from.is_object() ? from.get_object().if_contains(name) : nullptr;
  return field != nullptr && field->is_int64() && field->get_int64() >= 0
             ? static_cast<std::uint64_t>(field->get_int64())
             : otherwise;
}

// The body is null if it is large or deeply nested, or if this program does not know its type.
json::value shown_value(const actor_kind& kind, const value_ptr& what) {
  if (!what) return nullptr;
  json::object out{{"type", what->type == 0 ? "value" : readable_type(type_text(what->type))},
                   {"body", nullptr}};
  if (!what->json_type.empty()) out["type"] = what->json_type;
  if (what->body.size() > shown_size_max) return out;
  if (!what->json_type.empty()) {
    out["body"] = parsed_body(what->body);
  } else if (what->type == 0) {
    out["body"] = std::string_view{reinterpret_cast<const char*>(what->body.data()), what->body.size()};
  } else if (const auto schema = find_type(kind, what->type)) {
    try {
      const auto text = json_body_of(*schema, what->body);
      out["body"] = parsed_body(std::as_bytes(std::span{text}));
    } catch (const std::exception&) {
      out["body"] = nullptr;
    }
  }
  return out;
}

json::value text_or_null(const std::string& text) {
  return text.empty() ? json::value(nullptr) : json::value(text);
}
json::value time_or_null(std::int64_t at) { return at == 0 ? json::value(nullptr) : json::value(at); }

// Returns only the options that are set.
json::object shown_options(const step_spec& spec) {
  auto given = spec.options;
  if (const function_policy usual; spec.is_function()) {
    given.attempts = spec.policy.attempts == usual.attempts ? 0 : spec.policy.attempts;
    given.retry_min = spec.policy.retry_min == usual.retry_min ? 0 : spec.policy.retry_min;
    given.retry_max = spec.policy.retry_max == usual.retry_max ? 0 : spec.policy.retry_max;
    given.timeout = spec.policy.timeout;
  }
  json::object out;
  if (spec.delay != 0) out["delay"] = spec.delay;
  if (spec.is_detached) out["detached"] = true;
  if (given.attempts != 0) out["attempts"] = given.attempts;
  if (given.retry_min != 0) out["retry_min"] = given.retry_min;
  if (given.retry_max != 0) out["retry_max"] = given.retry_max;
  if (given.timeout != 0) out["timeout"] = given.timeout;
  if (given.heartbeat_timeout != 0) out["heartbeat_timeout"] = given.heartbeat_timeout;
  if (!given.limit.empty()) out["limit"] = given.limit;
  if (!given.limit_key.empty()) out["limit_key"] = given.limit_key;
  if (spec.reuse) out["reuse"] = to_string(*spec.reuse);
  return out;
}

std::string shown_name(const step_spec& spec) {
  if (spec.kind == step_kind::sleep)
    return spec.until != 0 ? "until a date" : std::to_string(spec.limit.count()) + " ms";
  return spec.kind == step_kind::child && !spec.receiver.empty() ? spec.receiver : spec.name;
}

json::object shown_start(const actor_kind& kind, const history_entry& entry) {
  const bool waits = has_outcome(entry.spec.kind);
  const bool is_value = entry.spec.kind == step_kind::run || entry.spec.kind == step_kind::version ||
                        entry.spec.kind == step_kind::answer;
  json::object out;
  out["number"] = entry.step;
  out["kind"] = to_string(entry.spec.kind);
  out["name"] = shown_name(entry.spec);
  out["state"] = waits ? "waiting" : "done";
  out["started_at"] = entry.at;
  out["ended_at"] = time_or_null(waits ? 0 : entry.at);
  out["due_at"] =
      time_or_null(waits && entry.spec.limit.count() > 0 ? entry.at + entry.spec.limit.count() : 0);
  out["input"] = shown_value(kind, is_value ? nullptr : entry.spec.input);
  out["result"] = shown_value(kind, is_value ? entry.spec.input : nullptr);
  out["failure"] = text_or_null(entry.spec.refusal);
  if (entry.spec.until != 0) out["due_at"] = out["until"] = entry.spec.until;
  if (entry.spec.answers != 0) out["answers"] = entry.spec.answers;
  if (auto options = shown_options(entry.spec); !options.empty()) out["options"] = std::move(options);
  return out;
}

json::object shown_step(const actor_kind& kind, const step_state& step) {
  auto out = shown_start(kind, *step.start);
  out["late_outcome"] = step.is_closing() ? json::value("pending") : json::value(nullptr);
  for (const auto* const entry : {step.end, step.late}) {
    if (entry == nullptr) continue;
    if (entry == step.late && step.is_undo_running()) {
      out["late_outcome"] = "pending";
      continue;
    }
    const bool is_late =
        entry == step.late && (step.end != nullptr || step.start->spec.kind == step_kind::on_failure);
    out[is_late ? "late_outcome" : "state"] =
        is_late && entry->outcome.end == step_end::withdrawn ? "ended" : to_string(entry->outcome.end);
    // A turn that waits for a worker fixes the time of its events before that of its starts.
    if (!is_late) out["ended_at"] = std::max(entry->at, step.start->at);
    if (entry->outcome.result) out["result"] = shown_value(kind, entry->outcome.result);
    if (entry->outcome.reason.empty()) continue;
    const auto* const earlier = out["failure"].if_string();
    out["failure"] = earlier != nullptr ? joined_reason(std::string{*earlier}, "; " + entry->outcome.reason)
                                        : entry->outcome.reason;
  }
  return out;
}

// Returns the first steps that match, whichever page they are on.
json::array first_steps(const actor_kind& kind, const std::vector<step_state>& steps, std::size_t count_max,
                        const std::function<bool(const step_state&)>& matches) {
  json::array out;
  for (const auto& step : steps) {
    if (out.size() < count_max && matches(step)) out.push_back(shown_step(kind, step));
  }
  return out;
}

// A query that wakes a stopped run is answered before the turn that stops it again. Its problem has stayed in the list.
std::string shown_stop_reason(const raw_turn& turn) {
  if (turn.memory()) return stop_reason(turn);
  const auto listed =
      turn.context().node.problems.find(std::array{problem_kind::workflow_stopped}, turn.context().path);
  return listed ? listed->reason : std::string{};
}

}  // namespace

std::string text_field(std::span<const std::byte> body, std::string_view name) {
  const auto fields = parsed_body(body);
  const auto* const field = fields.is_object() ? fields.get_object().if_contains(name) : nullptr;
  return field != nullptr && field->is_string() ? std::string{field->get_string()} : std::string{};
}

std::uint32_t step_field(std::span<const std::byte> body) {
  const auto fields = parsed_body(body);
  if (body.empty() || (fields.is_object() && fields.get_object().empty())) return 0;
  const auto step = number_field(fields, "step", 0);
  if (step == 0 || step > UINT32_MAX)
    throw unreadable_message{R"(the body must be {} or such as {"step": 3})"};
  return static_cast<std::uint32_t>(step);
}

std::string report_of_run(raw_turn& turn, std::span<const std::byte> query) {
  const auto& kind = turn.context().kind;
  const run_history history{turn};
  const auto& run = history.record;
  const auto problem = shown_stop_reason(turn);
  if (run.state == run_state::none && problem.empty()) {
    turn.mark_not_found();
    throw turn_error{"there is no run " + in_quotes(turn.self())};
  }
  const auto fields = parsed_body(query);
  const auto after = std::min<std::uint64_t>(number_field(fields, "after", 0), run.step_count);
  const auto last = after + std::min<std::uint64_t>(number_field(fields, "count", 100), shown_steps_max);
  const auto entries = history.read();
  const auto all = states_of(entries);
  json::array steps, unread;
  for (auto at = after; at < last && at < all.size(); ++at) {
    auto step = shown_step(kind, all[at]);
    if (run.is_cleaning_up() && all[at].end != nullptr && all[at].end->is_hidden() && !all[at].end->is_held)
      step["failure"] = run.failure;
    if (history.unsent.find(all[at].start->step)) {
      step["state"] = "waiting";
      step["ended_at"] = nullptr;
      step["failure"] = "not sent yet: its receiver, or that of an earlier step, is missing or full";
    }
    steps.push_back(std::move(step));
  }
  constexpr std::size_t listed_max = 100, awaited_max = 10;
  if (run.state != run_state::running) {
    for (const auto* const inbox : {&history.signals, &history.updates})
      inbox->each(listed_max - unread.size(), [&](const std::string&, const kept_message& one) {
        unread.push_back(shown_value(kind, one.content));
      });
  }
  json::object out;
  out["name"] = turn.self();
  out["state"] = !problem.empty()              ? "stopped"
                 : run.has_failed_compensation ? requests::compensation_failed
                                               : to_string(run.state);
  out["problem"] = text_or_null(problem.empty() ? run.warning : problem);
  out["started_at"] = time_or_null(run.started_at);
  out["begins_at"] = time_or_null(run.begins_at);
  out["ended_at"] = time_or_null(run.ended_at);
  if (!run.release.empty()) out["release"] = run.release;
  out["retries"] = run.retries;
  out["resets"] = run.resets;
  out["cleaning_up"] = run.is_cleaning_up() || run.is_cancellation_deferred();
  auto& attributes = out["attributes"].emplace_object();
  for (const auto& [name, text] : run.attributes) attributes[name] = text;
  out["open_updates"] = run.update_count + run.unanswered_count;
  out["execution"] = std::to_string(run.nonce);
  out["step_count"] = run.step_count;
  out["queued_signals"] = run.signal_count;
  if (run.state == run_state::running && run.signal_count != 0) {
    auto& queued = out["first_queued_signals"].emplace_array();
    history.signals.each(awaited_max, [&](const std::string&, const kept_message& one) {
      queued.push_back(shown_value(kind, one.content));
    });
  }
  out["unread_signals"] = std::move(unread);
  out["waits_for"] = first_steps(kind, all, awaited_max, [&](const step_state& step) {
    if (step.start->spec.kind == step_kind::on_cancel) return false;
    if (history.undoing.find(step.start->step)) return step.is_closing() || step.is_undo_running();
    return step.is_open() || (run.state == run_state::compensating && step.is_closing());
  });
  out["failed_compensations"] = first_steps(kind, all, listed_max, [&run](const step_state& step) {
    return step.is_failed_compensation() ||
           (step.is_failed_undo() && (run.state == run_state::running || run.state == run_state::completed));
  });
  out["unknown_outcomes"] = first_steps(kind, all, listed_max, &step_state::is_unknown);
  out["late_successes"] = first_steps(kind, all, listed_max, &step_state::is_late_success);
  out["input"] = shown_value(kind, entries.empty() ? nullptr : entries.front().spec.input);
  out["result"] = shown_value(kind, run.is_finishing ? nullptr : run.result);
  out["failure"] = text_or_null(run.failure);
  out["progress"] = shown_value(kind, run.progress);
  out["steps"] = std::move(steps);
  add_heartbeats(turn, run, out);
  if (!kind.outputs.empty()) {
    auto& names = out["outputs"].emplace_array();
    for (const auto& [name, rule] : kind.outputs) names.emplace_back(name);
  }
  if (number_field(fields, "links", 0) != 0) add_run_links(turn, history, all, out);
  out["next"] = last < run.step_count ? json::value(last) : json::value(nullptr);
  return json_text(out);
}

}  // namespace posthorn::workflows
