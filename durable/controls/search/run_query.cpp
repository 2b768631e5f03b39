#include "durable/controls/search/run_query.hpp"

#include "base/answer_field.hpp"
#include "base/base64.hpp"
#include "base/readable_text.hpp"

#include <algorithm>

namespace posthorn::search {

namespace {

using control::argument_reader, control::throw_invalid;

constexpr std::size_t attribute_count_max = 16, attribute_name_size_max = 32, attribute_value_size_max = 200,
                      position_text_size_max = 400;
constexpr std::string_view cursor_advice =
    "'after' must be the 'next' of the previous page of the same search";

const boost::json::array& read_array(const argument_reader& given, std::string_view name) {
  static const boost::json::array none;
  const auto* const found = given.find(name);
  if (found != nullptr && !found->is_array())
    throw_invalid("the field " + in_quotes(name) + " must be an array");
  return found != nullptr ? found->get_array() : none;
}

std::uint8_t read_state(const boost::json::value& given) {
  const auto name = given.is_string() ? std::string_view{given.get_string()} : "";
  const auto found = std::ranges::find(indexed_run_states, name);
  if (name.empty() || found == indexed_run_states.end()) {
    throw_invalid(
        "a state must be running, compensating, completed, failed, cancelled, terminated or "
        "compensation_failed; a stopped run counts as running");
  }
  return static_cast<std::uint8_t>(found - indexed_run_states.begin());
}

std::map<std::string, std::string> read_attributes(const boost::json::object& given) {
  if (given.size() > attribute_count_max)
    throw_invalid("a search may have up to " + std::to_string(attribute_count_max) + " attributes");
  std::map<std::string, std::string> out;
  for (const auto& [name, value] : given) {
    if (name.empty() || name.size() > attribute_name_size_max || !is_utf8(name))
      throw_invalid("the name of an attribute must have 1 to " + std::to_string(attribute_name_size_max) +
                    " characters");
    if (!value.is_string() || value.get_string().size() > attribute_value_size_max ||
        !is_utf8(value.get_string())) {
      throw_invalid("the attribute " + in_quotes(name) + " must be a string of up to " +
                    std::to_string(attribute_value_size_max) + " bytes of UTF-8");
    }
    out.emplace(name, value.get_string());
  }
  return out;
}

std::optional<time_range> read_range(const argument_reader& given, const std::string& name) {
  const auto from = given.number(name + "_from", 0, INT64_MAX),
             before = given.number(name + "_before", 0, INT64_MAX);
  if (!from && !before) return std::nullopt;
  return time_range{from.value_or(0), before.value_or(INT64_MAX)};
}

void write_range(boost::json::object& to, const std::string& name, const time_range& range) {
  if (range.from != 0 || range.before == INT64_MAX) to[name + "_from"] = range.from;
  if (range.before != INT64_MAX) to[name + "_before"] = range.before;
}

}  // namespace

const boost::json::object& read_object(const argument_reader& given, std::string_view name) {
  static const boost::json::object none;
  const auto* const found = given.find(name);
  if (found != nullptr && !found->is_object())
    throw_invalid("the field " + in_quotes(name) + " must be an object");
  return found != nullptr ? found->get_object() : none;
}

std::string position_text(std::string_view position) { return base64_of(position, base64_form::url_safe); }

std::string read_position(std::string_view text) {
  if (text.empty()) return {};
  auto position =
      text.size() <= position_text_size_max ? octets_of_base64(text, base64_form::url_safe) : std::nullopt;
  if (!position || position->size() < sizeof(std::int64_t)) throw_invalid(std::string{cursor_advice});
  return std::move(*position);
}

std::string cursor_text(run_order order, const std::string& position) {
  return static_cast<char>(order) + position_text(position);
}

std::string read_cursor(run_order order, std::string_view text) {
  if (text.empty()) return {};
  if (text.size() == 1 || text.front() != static_cast<char>(order)) throw_invalid(std::string{cursor_advice});
  return read_position(text.substr(1));
}

// --- conditions ---

run_conditions run_conditions::read(const boost::json::object& filter) {
  const argument_reader given{
      filter,
      {"workflow", "states", "attributes", "started_from", "started_before", "ended_from", "ended_before"}};
  run_conditions out;
  out.workflow = given.text("workflow");
  if (out.workflow.size() >= envelope::name_size_max || out.workflow.find('/') != std::string::npos)
    throw_invalid("the field 'workflow' must be the name of a workflow, without the id of a run");
  for (const auto& state : read_array(given, "states")) out.states.insert(read_state(state));
  // A job must not take a list that happens to be empty for all runs.
  if (out.states.empty() && given.find("states") != nullptr)
    throw_invalid("the field 'states' is empty: leave it out to match every state");
  out.attributes = read_attributes(read_object(given, "attributes"));
  out.started = read_range(given, "started").value_or(time_range{});
  out.ended = read_range(given, "ended");
  return out;
}

boost::json::object run_conditions::json() const {
  boost::json::object out, values;
  boost::json::array names;
  for (const auto state : states) names.emplace_back(indexed_run_states.at(state));
  for (const auto& [name, value] : attributes) values[name] = value;
  out["workflow"] = workflow;
  if (!names.empty()) out["states"] = std::move(names);
  if (!values.empty()) out["attributes"] = std::move(values);
  if (started != time_range{}) write_range(out, "started", started);
  if (ended) write_range(out, "ended", *ended);
  return out;
}

bool run_conditions::matches(const run_facts& run) const {
  return run.state != 0 && (states.empty() || states.contains(run.state)) &&
         started.contains(run.started_at) &&
         (!ended || (run.ended_at != 0 && ended->contains(run.ended_at))) &&
         std::includes(run.attributes.begin(), run.attributes.end(), attributes.begin(), attributes.end());
}

// --- permissions ---

permitted_names::permitted_names(const vhost_permissions& permissions, permission which) {
  for (auto& text : permissions.patterns(which)) add(std::move(text));
}

void permitted_names::add(std::string text) {
  auto compiled = pattern::compile_of_any_length(std::move(text));
  if (!compiled) throw control::call_failure{compiled.error()};
  patterns_.push_back(std::move(*compiled));
}

permitted_names permitted_names::read(const boost::json::array& patterns) {
  permitted_names out;
  out.patterns_.clear();
  for (const auto& one : patterns) {
    if (!one.is_string()) throw_invalid("a permission must be a string");
    out.add(std::string{one.get_string()});
  }
  return out;
}

boost::json::array permitted_names::json() const {
  boost::json::array out;
  for (const auto& one : patterns_) out.emplace_back(one.text());
  return out;
}

bool permitted_names::contains(std::string_view name) const {
  return std::ranges::any_of(patterns_, [name](const pattern& one) { return one.matches(name); });
}

bool permitted_names::is_everything() const {
  return std::ranges::any_of(patterns_,
                             [](const pattern& one) { return one.text().empty() || one.text() == ".*"; });
}

bool permitted_names::is_nothing() const {
  return std::ranges::all_of(patterns_, [](const pattern& one) { return one.text() == "^$"; });
}

// --- queries and results ---

run_query run_query::read(const boost::json::object& given) {
  const argument_reader fields{
      given, {"filter", "readable", "from", "page_size", "signal_type", "signal_body", "shards"}};
  run_query out;
  out.filter = run_conditions::read(read_object(fields, "filter"));
  out.readable = permitted_names::read(read_array(fields, "readable"));
  out.from = read_position(fields.text_or("from"));
  out.page_size = static_cast<std::size_t>(fields.number("page_size", 0, page_size_max).value_or(0));
  out.signal_type = fields.text_or("signal_type");
  out.signal_body = fields.text_or("signal_body");
  for (const auto& shard : read_array(fields, "shards")) {
    if (!shard.is_int64()) throw_invalid("a shard must be a number");
    out.shards.push_back({static_cast<std::uint64_t>(shard.get_int64())});
  }
  return out;
}

boost::json::object run_query::json() const {
  boost::json::array groups;
  for (const auto shard : shards) groups.emplace_back(static_cast<std::int64_t>(shard.value));
  return {{"filter", filter.json()},    {"readable", readable.json()}, {"from", position_text(from)},
          {"page_size", page_size},     {"signal_type", signal_type},  {"signal_body", signal_body},
          {"shards", std::move(groups)}};
}

found_runs found_runs::read(const boost::json::value& given) {
  const auto* const all = part(given, "runs").if_object();
  if (all == nullptr) throw_invalid("the result of a search is malformed");
  found_runs out{.count = number_at(given, "count"), .examined = number_at(given, "examined")};
  for (const auto& [position, run] : *all) out.runs[read_position(position)] = run;
  if (!part(given, "next").is_null()) out.next = read_position(text_at(given, "next"));
  return out;
}

boost::json::object found_runs::json() const {
  boost::json::object out{{"count", count}, {"examined", examined}};
  if (next) out["next"] = position_text(*next);
  auto& all = out["runs"].emplace_object();
  for (const auto& [position, run] : runs) all[position_text(position)] = run;
  return out;
}

void found_runs::merge(found_runs other, std::size_t page_size) {
  count += other.count;
  examined += other.examined;
  runs.merge(other.runs);
  if (other.next && (!next || *other.next < *next)) next = std::move(other.next);
  if (next) runs.erase(runs.lower_bound(*next), runs.end());
  while (runs.size() > page_size) next = std::move(runs.extract(std::prev(runs.end())).key());
}

}  // namespace posthorn::search
