#include "posthorn/stored_states.hpp"

#include "base/answer_field.hpp"
#include "base/base64.hpp"
#include "base/json_members.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "base/saved_text.hpp"
#include "base/type_trailer.hpp"
#include "client/saved_stream.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/encoding/message_tree.hpp"
#include "durable/state/actor_line.hpp"
#include "durable/turns/json_bodies.hpp"
#include "persist/lmdb/keys.hpp"
#include "posthorn/testing.hpp"

#include <algorithm>
#include <fstream>
#include <thread>

namespace posthorn {

namespace {

using state_pause = std::function<void(std::chrono::milliseconds)>;

// Paces the repetitions of one request. Virtual time passes only in the pauses.
class state_patience {
public:
  explicit state_patience(const state_pause& pause) : pause_{pause} {}

  // Returns false if it is time to give up.
  [[nodiscard]] bool wait() {
    constexpr std::chrono::milliseconds step{250}, time_max{30'000};
    if (pause_ ? paused_ >= time_max : std::chrono::steady_clock::now() - begun_ >= time_max) return false;
    pause_ ? pause_(step) : std::this_thread::sleep_for(step);
    paused_ += step;
    return true;
  }

private:
  const state_pause& pause_;
  std::chrono::steady_clock::time_point begun_ = std::chrono::steady_clock::now();
  std::chrono::milliseconds paused_{0};
};

struct state_link {
  const detail::state_calls& call;
  const state_pause& pause;

  [[nodiscard]] result<boost::json::value> once(std::string_view operation,
                                                const boost::json::object& arguments) const {
    const auto text = call(operation, json_text(arguments));
    if (!text) return text.error();
    auto reply = parse_json(*text).value;
    if (!reply.is_object())
      return corrupted("the reply to " + in_quotes(operation) + " is not a JSON object");
    return reply;
  }
  [[nodiscard]] result<boost::json::value> patiently(std::string_view operation,
                                                     const boost::json::object& arguments) const {
    for (state_patience patience{pause};;) {
      auto reply = once(operation, arguments);
      if (reply || reply.error().code != errc::overloaded || !patience.wait()) return reply;
    }
  }
};

boost::json::object json_of_list_filter(const actor_list_filter& filter) {
  boost::json::object out{{"kind", filter.kind}};
  if (!filter.list.empty()) out["list"] = filter.list;
  if (!filter.value.text().empty()) out["value"] = filter.value.text();
  if (filter.from) out["from"] = parse_json(filter.from->json()).value;
  if (filter.before) out["before"] = parse_json(filter.before->json()).value;
  return out;
}

// Calls `take` with each page, after its failures are in the report.
result<state_report> visit_state_pages(
    const state_link& link, std::string_view operation, boost::json::object arguments,
    const std::function<result<void>(const boost::json::value&, state_report&)>& take) {
  for (state_report report;;) {
    const auto page = link.patiently(operation, arguments);
    if (!page) return page.error();
    for (const auto& one : items_at(*page, "failed"))
      report.failed.push_back({name_from_json(text_at(one, "actor")), text_at(one, "reason")});
    if (const auto taken = take(*page, report); !taken) return taken.error();
    if (!part(*page, "next").is_string()) return report;
    arguments["after"] = part(*page, "next");
  }
}

result<state_report> change_states(const state_link& link, std::string_view operation,
                                   std::string_view prefix, const stored_states::progress& on_progress) {
  return visit_state_pages(link, operation, {{"prefix", prefix}},
                           [&on_progress](const boost::json::value& page, state_report& report) {
                             report.done += number_at(page, "done");
                             if (on_progress) on_progress(report);
                             return result<void>{};
                           });
}

result<forget_report> forget_states(const state_link& link, boost::json::object arguments,
                                    const forget_options& options) {
  arguments["allTraces"] = options.all_traces;
  forget_report out;
  const auto visited = visit_state_pages(link, "actors.forget", std::move(arguments),
                                         [&out](const boost::json::value& page, state_report&) {
                                           out.forgotten += number_at(page, "forgotten");
                                           out.messages += number_at(page, "messages");
                                           out.replies += number_at(page, "replies");
                                           out.dead_letters += number_at(page, "dead_letters");
                                           return result<void>{};
                                         });
  if (!visited) return visited.error();
  return out;
}

// Returns a result for each line. Those that were unavailable are sent again.
result<boost::json::array> send_state_lines(const state_link& link, const std::vector<std::string>& lines,
                                            const state_import_options& options) {
  boost::json::object arguments{{"replace", options.replace},
                                {"dryRun", options.dry_run},
                                {"allowUnknownFields", options.allow_unknown_fields},
                                {"withMessages", options.with_messages},
                                {"reason", options.reason}};
  if (options.overdue != overdue_reminders::refuse)
    arguments["overdue"] = options.overdue == overdue_reminders::fire ? "fire" : "drop";
  boost::json::array results(lines.size());
  std::vector<std::size_t> open(lines.size());
  for (std::size_t at = 0; at < open.size(); ++at) open[at] = at;
  for (state_patience patience{link.pause};;) {
    auto& sent = arguments["lines"].emplace_array();
    for (const auto at : open) sent.emplace_back(lines[at]);
    const auto reply = link.patiently("actors.import", arguments);
    if (!reply) return reply.error();
    const auto& given = items_at(*reply, "results");
    if (given.size() != open.size()) return corrupted("the reply to an import lacks results");
    for (std::size_t at = 0; at < open.size(); ++at) results[open[at]] = given[at];
    std::erase_if(open, [&results](std::size_t at) { return part(results[at], "outcome") != "unavailable"; });
    if (open.empty()) return results;
    const auto& first = results[open.front()];
    if (!patience.wait())
      return overloaded(in_quotes(text_at(first, "actor")) + " is unavailable: " + text_at(first, "reason"));
  }
}

// Takes a text in pieces of any size, and imports its lines in batches.
class state_importer {
public:
  state_importer(state_link link, const state_import_options& options) : link_{link}, options_{options} {}

  [[nodiscard]] result<void> add(std::string_view piece) {
    for (;;) {
      const auto end = piece.find('\n');
      if (line_.size() <= actor_line::size_max + 1) line_ += piece.substr(0, end);
      if (end == std::string_view::npos) return {};
      if (auto ended = end_line(); !ended) return ended;
      piece.remove_prefix(end + 1);
    }
  }

  [[nodiscard]] result<state_import_report> finish(result<void> outcome) {
    if (outcome) outcome = end_line();
    if (outcome) outcome = send();
    if (!outcome) return outcome.error();
    std::ranges::sort(report_.failed, {}, &state_failure::line);
    return std::move(report_);
  }

private:
  static constexpr std::size_t batch_count_max = 500, batch_size_max = std::size_t{1} << 20U;

  result<void> end_line() {
    ++line_count_;
    auto line = std::exchange(line_, {});
    line.erase(line.find_last_not_of(" \t\r") + 1);
    if (line.empty()) return {};
    const auto start = std::string_view{line}.substr(line.find_first_not_of(" \t\r"));
    if (!std::exchange(has_begun_, true) && (start.starts_with('[') || start == "{"))
      return refused(
          std::string{start == "{" ? "the text is pretty-printed JSON" : "the text is a JSON array"} +
          ": write each actor as one line");
    if (line.size() > actor_line::size_max) return fail("the line exceeds 3 MiB");
    if (!is_utf8(line)) return fail("the line is not UTF-8");
    if (lines_.size() == batch_count_max || size_ + line.size() > batch_size_max) {
      if (auto sent = send(); !sent) return sent;
    }
    size_ += line.size();
    lines_.push_back(std::move(line));
    numbers_.push_back(line_count_);
    return {};
  }

  result<void> fail(std::string reason) {
    report_.failed.push_back({"", std::move(reason), line_count_});
    return {};
  }

  result<void> send() {
    if (lines_.empty()) return {};
    const auto results = send_state_lines(link_, lines_, options_);
    if (!results)
      return with_context("the import has stopped at line " + std::to_string(numbers_.front()) + ": ",
                          results.error());
    for (std::size_t at = 0; at < lines_.size(); ++at) count((*results)[at], numbers_[at]);
    lines_.clear();
    numbers_.clear();
    size_ = 0;
    return {};
  }

  void count(const boost::json::value& one, std::uint64_t number) {
    const auto outcome = text_at(one, "outcome");
    if (outcome == "created") {
      ++report_.created;
    } else if (outcome == "replaced") {
      ++report_.replaced;
    } else if (outcome == "skipped") {
      ++report_.skipped;
    } else {
      report_.failed.push_back({name_from_json(text_at(one, "actor")), text_at(one, "reason"), number});
    }
  }

  state_link link_;
  const state_import_options& options_;
  std::string line_;
  std::uint64_t line_count_ = 0;
  bool has_begun_ = false;
  std::vector<std::string> lines_;      // the next batch
  std::vector<std::uint64_t> numbers_;  // of its lines
  std::size_t size_ = 0;
  state_import_report report_;
};

// `state` is one or more fields of a line. A state in JSON is not parsed, so that its numbers keep their digits.
result<std::string> put_state_line(const state_link& link, std::string_view name, const std::string& state,
                                   const state_put_options& options) {
  boost::json::object fields{{"actor", name_for_json(name)}};
  if (options.version) fields["version"] = *options.version;
  if (options.if_tag) fields["ifTag"] = *options.if_tag;
  auto line = json_text(fields);
  line.insert(line.size() - 1, ',' + state);
  const auto results = send_state_lines(link, {line}, {.replace = true, .reason = options.reason});
  if (!results) return results.error();
  const auto outcome = text_at(results->front(), "outcome");
  if (outcome == "created" || outcome == "replaced") return text_at(results->front(), "tag");
  return error{errc::refused,
               "cannot store the state of " + in_quotes(name) + ": " + text_at(results->front(), "reason"),
               outcome == "conflict"    ? error_detail::conflict
               : outcome == "forbidden" ? error_detail::forbidden
                                        : error_detail::none};
}

}  // namespace

result<std::vector<std::byte>> detail::flat_row(capnp::StructSchema schema, std::string_view json) try {
  return flat_body(schema, as_key(json == "null" ? "{}" : json), body_format::json, unknown_fields::ignore);
} catch (const std::exception& why) {
  return refused(std::string{"a row has another type: "} + why.what());
}

// Unknown fields are refused, because an edit would lose them.
result<std::vector<std::byte>> detail::flat_state(capnp::StructSchema schema, std::string_view line) try {
  const auto read = actor_line::read(line);
  if (!read) return read.error();
  if (!read->state_type) return flat_body(schema, as_key(read->state), body_format::json);
  if (read->state.empty()) return flat_row(schema, "{}");
  if (*read->state_type != 0 && *read->state_type != schema.getProto().getId())
    return refused("the state of " + in_quotes(read->actor) + " has the type " +
                   readable_type(type_text(*read->state_type)) + ", not " + struct_name(schema));
  return flat_body(schema, as_key(read->state), body_format::capnp);
} catch (const std::exception& why) {
  return refused(std::string{"the state has another type: "} + why.what());
}

void detail::import_for_test(raw_test_node& node, const std::string& path) {
  const auto report = stored_states{node}.import_file(
      path, {.replace = true, .with_messages = true, .overdue = overdue_reminders::fire});
  if (!report) throw test_failure{report.error().text};
  std::string bad;
  for (const auto& one : report->failed) bad += "\nline " + std::to_string(one.line) + ": " + one.reason;
  if (!bad.empty()) throw test_failure{path + " has lines that cannot be imported:" + bad};
  node.run();
}

result<actor_list_page<std::string>> stored_states::page(const actor_list_filter& filter,
                                                         std::size_t count_max,
                                                         std::string_view after) const {
  auto arguments = json_of_list_filter(filter);
  arguments["count"] = count_max;
  arguments["after"] = after;
  if (filter.descending) arguments["descending"] = true;
  const auto reply = state_link{call_, pause_}.once("actors.list", arguments);
  if (!reply) return reply.error();
  actor_list_page<std::string> out{
      {}, text_at(*reply, "next"), part(*reply, "is_rebuilding") == true, number_at(*reply, "omitted")};
  for (const auto& one : items_at(*reply, "rows"))
    out.rows.push_back({name_from_json(text_at(one, "id")), decimal_at(one, "sort").value_or(0),
                        json_text(part(one, "row"))});
  return out;
}

result<actor_list_count> stored_states::count(const actor_list_filter& filter) const {
  const auto reply = state_link{call_, pause_}.once("actors.count", json_of_list_filter(filter));
  if (!reply) return reply.error();
  return actor_list_count{number_at(*reply, "count"), part(*reply, "is_rebuilding") == true,
                          number_at(*reply, "omitted")};
}

result<std::map<std::uint64_t, std::uint64_t>> stored_states::versions(std::string_view kind) const {
  const auto reply = state_link{call_, pause_}.once("actors.count", {{"kind", kind}});
  if (!reply) return reply.error();
  const auto& given = part(*reply, "versions");
  if (!given.is_object()) return corrupted("the reply to a count has no versions");
  std::map<std::uint64_t, std::uint64_t> out;
  for (const auto& one : given.get_object())
    out[std::strtoull(one.key_c_str(), nullptr, 10)] = number_at(given, one.key());
  return out;
}

result<tagged_state<std::string>> stored_states::line_of(std::string_view name) const {
  const auto reply = state_link{call_, pause_}.patiently(
      "actors.export",
      {{"names", boost::json::array{json_of_text(name_for_json(name))}}, {"stateOnly", true}});
  if (!reply) return reply.error();
  if (const auto& failed = items_at(*reply, "failed"); !failed.empty())
    return error{errc::refused, "cannot read " + in_quotes(name) + ": " + text_at(failed.front(), "reason"),
                 part(failed.front(), "missing") == true ? error_detail::not_found : error_detail::none};
  const auto& lines = items_at(*reply, "lines");
  if (lines.size() != 1 || !lines.front().is_string()) return corrupted("the reply to an export has no line");
  tagged_state<std::string> out{std::string{lines.front().get_string()}, std::nullopt, {}};
  const auto members = json_members(out.state, json_nesting_max + 4);
  if (!members) return corrupted("the line of " + in_quotes(name) + " is not a JSON object");
  for (const auto& [field, text] : *members) {
    if (field == "tag") out.tag = text.substr(1, text.size() - 2);
    if (field == "version") out.version = std::strtoull(std::string{text}.c_str(), nullptr, 10);
  }
  return out;
}

result<tagged_state<std::string>> stored_states::get_json(std::string_view name) const {
  auto out = line_of(name);
  if (!out) return out;
  auto line = actor_line::read(out->state);
  if (!line) return line.error();
  if (line->state_type)
    return refused("the state of " + in_quotes(name) + " has no form in JSON: get it with its struct");
  out->state = without_type_trailer(line->state);
  return out;
}

result<std::string> stored_states::put_flat(std::string_view name, const typed_message& state,
                                            const state_put_options& options) const {
  return put_state_line({call_, pause_}, name,
                        R"("stateType":")" + std::string{state.type} + R"(","stateBytes":")" +
                            base64_of(as_text(state.body)) + '"',
                        options);
}

result<std::string> stored_states::put_json(std::string_view name, std::string_view state,
                                            const state_put_options& options) const {
  // Otherwise the text could add fields to the line.
  if (!is_valid_json(state, json_nesting_max + 1)) return refused("the state is not JSON");
  return put_state_line({call_, pause_}, name, R"("state":)" + std::string{state}, options);
}

result<forget_report> stored_states::forget(std::string_view name, const forget_options& options) const {
  return forget_states({call_, pause_}, {{"name", name}}, options);
}

result<forget_report> stored_states::forget_prefix(std::string_view prefix,
                                                   const forget_options& options) const {
  return forget_states({call_, pause_}, {{"prefix", prefix}}, options);
}

result<state_report> stored_states::export_lines(std::string_view prefix, const line_writer& write,
                                                 bool state_only) const {
  const auto take = [&write](const boost::json::value& page, state_report& report) -> result<void> {
    for (const auto& line : items_at(page, "lines")) {
      if (!line.is_string()) return corrupted("the reply to an export has a line that is not a string");
      if (auto written = write(line.get_string()); !written) return written;
      ++report.done;
    }
    return {};
  };
  return visit_state_pages({call_, pause_}, "actors.export",
                           {{"prefix", prefix}, {"count", 1000}, {"stateOnly", state_only}}, take);
}

result<state_import_report> stored_states::import_lines(std::string_view text,
                                                        const state_import_options& options) const {
  state_importer importer{{call_, pause_}, options};
  if (!needs_conversion(text)) return importer.finish(importer.add(text));
  const auto converted = saved_text(text);
  return importer.finish(converted ? importer.add(*converted) : converted.error());
}

result<state_import_report> stored_states::import_file(const std::string& path,
                                                       const state_import_options& options) const {
  state_importer importer{{call_, pause_}, options};
  std::ifstream file{path, std::ios::binary};
  return importer.finish(
      read_saved_text(file, path, [&importer](std::string_view piece) { return importer.add(piece); }));
}

result<state_report> stored_states::migrate(std::string_view prefix, const progress& on_progress) const {
  return change_states({call_, pause_}, "actors.migrate", prefix, on_progress);
}

result<state_report> stored_states::republish(std::string_view prefix, const progress& on_progress) const {
  return change_states({call_, pause_}, "actors.republish", prefix, on_progress);
}

}  // namespace posthorn
