#include "durable/workflows/export_format.hpp"

#include "base/answer_field.hpp"
#include "base/base64.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "durable/workflows/run_senders.hpp"

#include <algorithm>
#include <charconv>
#include <span>
#include <stdexcept>
#include <utility>

namespace posthorn::workflows {

namespace {

namespace json = boost::json;

constexpr std::int64_t export_version = 1;
constexpr std::size_t export_depth_max = 8;
// These two are in the order of `history_entry::event` and `step_end`.
constexpr std::array<std::string_view, 4> exported_events{"begun", "started", "ended", "late"};
constexpr std::array<std::string_view, 7> exported_ends{"done",    "failed",  "timed_out", "withdrawn",
                                                        "unknown", "skipped", "retried"};

// --- writing ---

void export_value(const value& from, json::object& to) {
  const std::string_view body{reinterpret_cast<const char*>(from.body.data()), from.body.size()};
  if (from.json_type.empty()) {
    to["typeId"] = std::to_string(from.type);
    to["data"] = base64_of(body);
  } else {
    to["type"] = from.json_type;
    to["json"] = json_of_text(body);
  }
}

json::object exported_entry(const history_entry& entry) {
  json::object out;
  const auto set = [&out]<class Field>(const char* name, const Field& field) {
    if (field != Field{}) out[name] = field;
  };
  const auto& spec = entry.spec;
  out["e"] = json_of_text(exported_events.at(static_cast<std::size_t>(entry.what)));
  set("step", entry.step);
  out["at"] = entry.at;
  const bool is_end = entry.what >= history_entry::event::ended;
  if (is_end) {
    out["end"] = json_of_text(exported_ends.at(static_cast<std::size_t>(entry.outcome.end)));
    set("reason", entry.outcome.reason);
    set("rejected", entry.outcome.is_refusal);
    set("handled", entry.outcome.is_handled);
    set("closing", entry.is_closing);
    set("hidden", entry.is_hidden());
    set("held", entry.is_held);
    set("since", entry.since);
  } else if (entry.what == history_entry::event::started) {
    out["kind"] = json_of_text(traits_of(spec.kind).name);
    set("name", spec.name);
    set("routingKey", spec.routing_key);
    set("within", spec.limit.count());
    set("until", spec.until);
    set("due", spec.due);
    set("digest", spec.digest);
    set("release", spec.release);
    set("revision", spec.revision);
    set("rules", std::uint32_t{spec.rules});
    set("unwinds", spec.unwinds);
    set("function", spec.function_step);
    set("undoes", spec.undoes);
    set("answers", spec.answers);
    set("reason", spec.refusal);
    if (spec.result_type != 0) out["resultTypeId"] = std::to_string(spec.result_type);
  }
  set("note", entry.note);
  set("user", std::string{user_of_entry(entry)});
  set("resumesLosers", entry.resumes_losers);
  set("unfinished", entry.is_unfinished);
  set("repeat", is_end ? entry.outcome.is_repeat : spec.is_repeat);
  if (const auto& carried = is_end ? entry.outcome.result : spec.input) export_value(*carried, out);
  return out;
}

std::size_t exported_size(const history_entry& entry) {
  constexpr std::size_t fields_size = 200;
  const auto size_of = [](const value_ptr& carried) { return carried ? carried->body.size() : 0; };
  return fields_size + entry.spec.name.size() + entry.spec.refusal.size() + entry.outcome.reason.size() +
         entry.note.size() + size_of(entry.spec.input) + size_of(entry.outcome.result);
}

// --- reading ---

class invalid_export : public std::runtime_error {
public:
  using std::runtime_error::runtime_error;
};

// A missing field counts as 0, empty or false.
class export_fields {
public:
  explicit export_fields(const json::value& from) : from_{from} {
    if (!from.is_object()) throw invalid_export{"a JSON object is expected"};
  }

  [[nodiscard]] bool has(const char* name) const { return !part(from_, name).is_null(); }
  [[nodiscard]] bool flag(const char* name) const { return part(from_, name) == json::value(true); }
  [[nodiscard]] std::string text(const char* name) const {
    if (!has(name)) return {};
    const auto* const found = part(from_, name).if_string();
    if (found == nullptr) fail(name);
    return {found->data(), found->size()};
  }
  [[nodiscard]] std::int64_t number(const char* name, std::int64_t max = std::int64_t{1} << 53) const {
    if (!has(name)) return 0;
    const auto* const found = part(from_, name).if_int64();
    if (found == nullptr || *found < 0 || *found > max) fail(name);
    return *found;
  }
  [[nodiscard]] std::uint32_t count(const char* name) const {
    return static_cast<std::uint32_t>(number(name, UINT32_MAX));
  }
  [[nodiscard]] std::uint64_t id(const char* name) const {
    if (!has(name)) return 0;
    const auto digits = text(name);
    std::uint64_t out = 0;
    const auto read = std::from_chars(digits.data(), digits.data() + digits.size(), out);
    if (read.ec != std::errc{} || read.ptr != digits.data() + digits.size()) fail(name);
    return out;
  }
  template <class Enum, class Table, class Name = std::identity>
  [[nodiscard]] Enum choice(const char* name, const Table& table, Name name_of = {}) const {
    const auto given = text(name);
    const auto found = std::ranges::find(table, std::string_view{given}, name_of);
    if (found == table.end()) fail(name);
    return static_cast<Enum>(found - table.begin());
  }
  [[noreturn]] static void fail(const char* name) {
    throw invalid_export{"the field " + in_quotes(name) + " is missing or invalid"};
  }

private:
  const json::value& from_;
};

value_ptr imported_value(const export_fields& from) {
  const bool is_json = from.has("json");
  if (!is_json && !from.has("data")) return nullptr;
  if (is_json == from.text("type").empty()) export_fields::fail("type");
  const auto body = is_json ? from.text("json") : octets_of_base64(from.text("data"), base64_form::strict);
  if (!body) export_fields::fail("data");
  const auto bytes = std::as_bytes(std::span{*body});
  return std::make_shared<const value>(
      value{from.id("typeId"), {bytes.begin(), bytes.end()}, from.text("type")});
}

step_spec imported_spec(const export_fields& from) {
  step_spec out{from.choice<step_kind>("kind", step_table, &step_traits::name),
                from.text("name"),
                imported_value(from),
                from.id("resultTypeId"),
                std::chrono::milliseconds{from.number("within")},
                from.text("routingKey")};
  out.started_at = from.number("at");
  out.until = from.number("until");
  out.due = from.number("due");
  out.digest = from.count("digest");
  out.release = from.count("release");
  out.revision = static_cast<std::uint16_t>(from.number("revision", UINT16_MAX));
  out.rules = static_cast<std::uint8_t>(from.number("rules", UINT8_MAX));
  out.unwinds = from.flag("unwinds");
  out.function_step = from.count("function");
  out.undoes = from.count("undoes");
  out.answers = from.count("answers");
  out.refusal = from.text("reason");
  out.is_repeat = from.flag("repeat");
  return out;
}

history_entry imported_entry(const export_fields& from) {
  history_entry out{from.choice<history_entry::event>("e", exported_events), from.count("step"),
                    from.number("at")};
  out.resumes_losers = from.flag("resumesLosers");
  out.is_unfinished = from.flag("unfinished");
  out.since = from.number("since");
  out.note = from.text("note");
  if (out.what == history_entry::event::begun) {
    out.spec.input = imported_value(from);
  } else if (out.what == history_entry::event::started) {
    out.spec = imported_spec(from);
  } else {
    out.outcome = {from.choice<step_end>("end", exported_ends), imported_value(from), from.text("reason"),
                   from.flag("rejected")};
    out.outcome.is_repeat = from.flag("repeat");
    out.outcome.is_handled = from.flag("handled");
    out.is_closing = from.flag("closing");
    out.is_held = from.flag("held");
  }
  set_user_of_entry(out, from.text("user"));
  return out;
}

void check_order_of_entries(std::span<const history_entry> entries) {
  if (entries.front().what != history_entry::event::begun || !entries.front().spec.input)
    throw invalid_export{"a history must start with its input"};
  std::uint32_t step_count = 0;
  for (const auto& entry : entries.subspan(1)) {
    const bool fits = entry.what == history_entry::event::started
                          ? entry.step == ++step_count
                          : entry.what != history_entry::event::begun &&
                                (entry.step != 0 || entry.is_delivery()) && entry.step <= step_count;
    if (!fits) throw invalid_export{"an entry of step " + std::to_string(entry.step) + " is out of order"};
  }
}

// Returns true after the last page.
bool import_page(const json::value& page, exported_run& to) {
  const export_fields from{page};
  if (from.number("format") != export_version)
    throw invalid_export{"this version of Posthorn reads only exports of the format " +
                         std::to_string(export_version)};
  if (to.entries.empty()) to = {from.text("name"), {}, from.text("execution")};
  if (from.count("from") != to.entries.size() || from.text("name") != to.name ||
      from.text("execution") != to.execution)
    throw invalid_export{"a page of " + in_quotes(to.name) + " is missing"};
  to.state = from.text("state");
  if (items_at(page, "entries").empty()) export_fields::fail("entries");
  for (const auto& entry : items_at(page, "entries"))
    to.entries.push_back(imported_entry(export_fields{entry}));
  if (from.has("next")) return false;
  check_order_of_entries(to.entries);
  return true;
}

}  // namespace

bool is_open_state(std::string_view state) {
  return state == "running" || state == "stopped" || state == "compensating" ||
         state == "compensation_failed";
}

std::string history_page(const exported_run& run, std::size_t from, std::size_t size) {
  json::object out{{"format", export_version},   {"name", run.name}, {"state", run.state},
                   {"execution", run.execution}, {"from", from},     {"next", nullptr}};
  json::array entries;
  auto next = from;
  for (std::size_t used = 0; next < run.entries.size(); ++next) {
    used += exported_size(run.entries[next]);
    if (used > size && !entries.empty()) break;
    entries.push_back(exported_entry(run.entries[next]));
  }
  if (next < run.entries.size()) out["next"] = next;
  out["entries"] = std::move(entries);
  return json_text(out);
}

std::string end_of_export(std::size_t run_count) {
  return R"({"exported":)" + std::to_string(run_count) + "}\n";
}

std::string page_collector::query() const {
  return json_text(json::object{{"from", next_}, {"execution", execution_}});
}

result<bool> page_collector::add(std::string_view page) {
  constexpr unsigned starts_max = 5;
  const auto fields = parse_json(page, export_depth_max).value;
  if (items_at(fields, "entries").empty()) return refused("the run's reply is not a page of its history");
  if (number_at(fields, "from") == 0) {
    if (++start_count_ > starts_max)
      return overloaded("the run replaces its history faster than it can be read: try again");
    text_.clear();
  }
  (text_ += page) += '\n';
  execution_ = text_at(fields, "execution");
  state_ = text_at(fields, "state");
  next_ = number_at(fields, "next");
  return next_ == 0;
}

result<std::optional<exported_run>> export_reader::add_line(std::string_view line) try {
  ++line_count_;
  return read_line(line);
} catch (const invalid_export& why) {
  return refused("line " + std::to_string(line_count_) + " of the export is invalid: " + why.what());
}

std::optional<exported_run> export_reader::read_line(std::string_view line) {
  if (line.find_first_not_of(" \t\r") == std::string_view::npos) return std::nullopt;
  run_size_ = (run_.entries.empty() ? 0 : run_size_) + line.size();
  if (run_size_ > run_size_max) throw invalid_export{"its run is larger than any history"};
  const auto parsed = parse_json(line, export_depth_max).value;
  const export_fields from{parsed};
  has_ended_ = from.has("exported");
  if ((has_ended_ || from.has("error")) && !run_.entries.empty())
    throw invalid_export{"a page of " + in_quotes(run_.name) + " is missing"};
  if (has_ended_) {
    if (from.count("exported") != std::exchange(run_count_, 0))
      throw invalid_export{"it counts other runs than the lines before it have"};
    return std::nullopt;
  }
  if (from.text("name").find('/') == std::string::npos) export_fields::fail("name");
  if (from.has("error")) {
    run_ = {.name = from.text("name"), .failure = "it could not be read: " + from.text("error")};
  } else if (!import_page(parsed, run_)) {
    return std::nullopt;
  }
  ++run_count_;
  return std::exchange(run_, {});
}

result<void> export_reader::finish() const {
  if (has_ended_) return {};
  return refused("the export is incomplete, because its last line is missing: export the runs again");
}

}  // namespace posthorn::workflows
