// posthorn actors rows, count and versions.
#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "cli/api_request.hpp"
#include "cli/states/state_calls.hpp"
#include "cli/states/state_verbs.hpp"
#include "cli/terminal/text_table.hpp"
#include "cli/verb.hpp"

#include <algorithm>
#include <map>

namespace posthorn {
namespace {

constexpr std::uint64_t rows_at_once_max = 1000;

struct rows_options {
  std::string kind, list, value, from, before, after;
  std::uint64_t count = 100;
  bool is_descending = false, wants_all = false, wants_names = false;
};

std::string kind_of_rows(const rows_options& o) {
  return o.kind.ends_with('/') ? o.kind.substr(0, o.kind.size() - 1) : o.kind;
}

std::string query_of_rows(const rows_options& o) {
  auto out = "?kind=" + percent_encoded(kind_of_rows(o));
  for (const auto& [name, value] :
       {std::pair{"&list=", o.list}, {"&value=", o.value}, {"&from=", o.from}, {"&before=", o.before}}) {
    if (!value.empty()) out += name + percent_encoded(value);
  }
  return out + (o.is_descending ? "&descending=true" : "");
}

void warn_of_gaps(const command_context& c, const boost::json::value& answer) {
  if (part(answer, "is_rebuilding") == true)
    c.err << "posthorn: warning: the list is being rebuilt, so some actors may have old entries\n";
  if (const auto count = number_at(answer, "omitted"); count != 0)
    c.err << "posthorn: warning: the list lacks " << counted(count, "actor") << " whose code failed\n";
}

void print_rows(const command_context& c, const rows_options& o, const boost::json::array& rows) {
  const auto name_of = [&o](const auto& row) { return kind_of_rows(o) + '/' + text_at(row, "id"); };
  if (o.wants_names || (!rows.empty() && part(rows.front(), "sort").is_null())) {
    for (const auto& row : rows) c.out << printable(name_of(row)) << '\n';
    return;
  }
  if (rows.empty()) return;
  text_table table{{{"NAME"}, {"SORT", text_table::align::right}, {"ROW"}}};
  for (const auto& row : rows)
    table.add_row({name_of(row), json_text(part(row, "sort")), json_text(part(row, "row"))});
  c.out << table.to_string(c.screen);
}

exit_code show_rows(const command_context& c, const rows_options& o) {
  state_calls calls{c.access};
  auto after = o.after;
  boost::json::array rows;
  for (auto left = o.wants_all ? UINT64_MAX : o.count;;) {
    auto page = calls.get("/api/states/list" + query_of_rows(o) +
                          "&count=" + std::to_string(std::min(left, rows_at_once_max)) +
                          (after.empty() ? "" : "&after=" + percent_encoded(after)));
    if (!page) return c.fail(page.error());
    const auto& more = items_at(*page, "rows");
    rows.insert(rows.end(), more.begin(), more.end());
    left -= std::min<std::uint64_t>(left, more.size());
    after = text_at(*page, "next");
    const bool is_last = after.empty() || left == 0;
    // --all prints each page at once, so that its memory is bounded.
    if (!is_last && !o.wants_all) continue;
    if (c.is_json) {
      page->as_object()["rows"] = rows;
      (void)show_json(c, *page);
    } else {
      print_rows(c, o, rows);
    }
    rows.clear();
    if (!is_last && c.out) continue;
    warn_of_gaps(c, *page);
    if (!after.empty() && !c.is_json)
      c.err << "there are more: --all, or --after " << printable(after) << '\n';
    return exit_code::ok;
  }
}

exit_code show_state_count(const command_context& c, const rows_options& o) {
  const auto answer = state_calls{c.access}.get("/api/states/count" + query_of_rows(o));
  if (!answer) return c.fail(answer.error());
  warn_of_gaps(c, *answer);
  if (c.is_json) return show_json(c, *answer);
  c.out << number_at(*answer, "count") << '\n';
  return exit_code::ok;
}

exit_code show_state_versions(const command_context& c, const rows_options& o) {
  const auto answer = state_calls{c.access}.get("/api/states/count" + query_of_rows(o));
  if (!answer) return c.fail(answer.error());
  const auto& versions = part(*answer, "versions");
  if (c.is_json) return show_json(c, versions);
  text_table table{{{"VERSION", text_table::align::right}, {"ACTORS", text_table::align::right}}};
  if (const auto* const all = versions.if_object()) {
    for (const auto& one : *all) table.add_row({one.key(), with_thousands(number_at(versions, one.key()))});
  }
  c.out << table.to_string(c.screen);
  return exit_code::ok;
}

void add_kind_argument(CLI::App& verb, rows_options& o) {
  verb.add_option("KIND", o.kind, "Such as order")->required()->option_text(" ");
}

void add_range_options(CLI::App& verb, rows_options& o) {
  add_kind_argument(verb, o);
  verb.add_option("LIST", o.list, "One of its lists or indexes (all actors)")->option_text(" ");
  verb.add_option("VALUE", o.value, "Only the entries with this value (\"\")")->option_text(" ");
  verb.add_option("--from", o.from, "Only sort keys from this number on")->option_text("N");
  verb.add_option("--before", o.before, "Only sort keys below this number")->option_text("N");
}

}  // namespace

void add_state_lists(CLI::App& actors, command_context& context) {
  const auto [rows, wanted] = add_verb(actors, context, "rows", "Show the rows of a sorted list", show_rows);
  add_range_options(*rows, *wanted);
  rows->add_flag("--descending", wanted->is_descending, "Begin with the highest sort key");
  auto* const count = rows->add_option("--count", wanted->count, "Maximum number of rows (100)")
                          ->check(CLI::Range(1, 100'000))
                          ->option_text("N");
  rows->add_flag("--all", wanted->wants_all, "Show all rows")->excludes(count)->option_text(" ");
  rows->add_option("--after", wanted->after, "Continue where an earlier call has ended")->option_text("NEXT");
  rows->add_flag("--names", wanted->wants_names, "Print only names, for `actors export --names`");
  const auto [counting, counted_rows] =
      add_verb(actors, context, "count", "Count the actors of a kind or a list", show_state_count);
  add_range_options(*counting, *counted_rows);
  const auto [versions, of] =
      add_verb(actors, context, "versions", "Count the states of a kind by version", show_state_versions);
  add_kind_argument(*versions, *of);
}

}  // namespace posthorn
