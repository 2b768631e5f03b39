#include "broker/workflows/run_report.hpp"

#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "broker/durable/json_bodies.hpp"
#include "broker/durable/known_types.hpp"
#include "broker/workflows/run_turn.hpp"

#include <algorithm>
#include <array>
#include <map>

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
json::value shown_value(const value_ptr& what) {
  if (!what) return nullptr;
  json::object out{{"type", what->type == 0 ? "value" : readable_type(type_text(what->type))},
                   {"body", nullptr}};
  if (what->body.size() > shown_size_max) return out;
  if (what->type == 0) {
    out["body"] = std::string_view{reinterpret_cast<const char*>(what->body.data()), what->body.size()};
  } else if (const auto schema = find_type(what->type)) {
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

json::object shown_start(const history_entry& entry) {
  const bool waits = has_outcome(entry.spec.kind);
  const bool is_value = entry.spec.kind == step_kind::run || entry.spec.kind == step_kind::version;
  json::object out;
  out["number"] = entry.step;
  out["kind"] = to_string(entry.spec.kind);
  out["name"] = entry.spec.kind == step_kind::sleep ? std::to_string(entry.spec.limit.count()) + " ms"
                                                    : entry.spec.name;
  out["state"] = waits ? "waiting" : "done";
  out["started_at"] = entry.at;
  out["ended_at"] = time_or_null(waits ? 0 : entry.at);
  out["due_at"] =
      time_or_null(waits && entry.spec.limit.count() > 0 ? entry.at + entry.spec.limit.count() : 0);
  out["input"] = shown_value(is_value ? nullptr : entry.spec.input);
  out["result"] = shown_value(is_value ? entry.spec.input : nullptr);
  out["failure"] = nullptr;
  return out;
}

void add_end(json::object& step, const history_entry& entry) {
  constexpr std::array<std::string_view, 4> states{"done", "failed", "timed_out", "withdrawn"};
  step["state"] = states.at(static_cast<std::size_t>(entry.outcome.end));
  step["ended_at"] = entry.at;
  step["result"] = shown_value(entry.outcome.result);
  step["failure"] = text_or_null(entry.outcome.reason);
}

// Returns the first steps that have not ended, whichever page they are on.
json::array open_steps_of(const std::vector<history_entry>& entries) {
  constexpr std::size_t count_max = 10;
  std::map<std::uint32_t, const history_entry*> open;
  for (const auto& entry : entries) {
    if (entry.what == history_entry::event::ended) open.erase(entry.step);
    if (entry.what == history_entry::event::started && has_outcome(entry.spec.kind))
      open[entry.step] = &entry;
  }
  json::array out;
  for (auto one = open.begin(); one != open.end() && out.size() < count_max; ++one)
    out.push_back(shown_start(*one->second));
  return out;
}

}  // namespace

std::string text_field(std::span<const std::byte> body, std::string_view name) {
  const auto fields = parsed_body(body);
  const auto* const field = fields.is_object() ? fields.get_object().if_contains(name) : nullptr;
  return field != nullptr && field->is_string() ? std::string{field->get_string()} : std::string{};
}

std::string report_of_run(raw_turn& turn, std::span<const std::byte> query) {
  const run_history history{turn};
  const auto& run = history.record;
  const auto problem = run_turn::stop_reason(turn);
  if (run.state == run_state::none && problem.empty())
    throw turn_error{"there is no run " + in_quotes(turn.self())};
  const auto fields = parsed_body(query);
  const auto after = std::min<std::uint64_t>(number_field(fields, "after", 0), run.step_count);
  const auto last = after + std::min<std::uint64_t>(number_field(fields, "count", 100), shown_steps_max);
  const auto entries = history.read();
  json::array steps;
  for (const auto& entry : entries) {
    if (entry.step <= after || entry.step > last) continue;
    if (entry.what == history_entry::event::started) {
      steps.push_back(shown_start(entry));
    } else {
      add_end(steps.at(entry.step - after - 1).as_object(), entry);
    }
  }
  json::object out;
  out["name"] = turn.self();
  out["state"] = problem.empty() ? to_string(run.state) : "stopped";
  out["problem"] = text_or_null(problem);
  out["started_at"] = time_or_null(run.started_at);
  out["ended_at"] = time_or_null(run.ended_at);
  out["retries"] = run.retries;
  out["execution"] = std::to_string(run.nonce);
  out["step_count"] = run.step_count;
  out["queued_signals"] = run.signal_count;
  out["waits_for"] = open_steps_of(entries);
  out["input"] = shown_value(entries.empty() ? nullptr : entries.front().spec.input);
  out["result"] = shown_value(run.result);
  out["failure"] = text_or_null(run.failure);
  out["progress"] = shown_value(run.progress);
  out["steps"] = std::move(steps);
  out["next"] = last < run.step_count ? json::value(last) : json::value(nullptr);
  return json_text(out);
}

}  // namespace posthorn::workflows
