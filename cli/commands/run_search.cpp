// The verbs of posthorn workflows that search and count runs.
#include "base/answer_field.hpp"
#include "cli/api_request.hpp"
#include "cli/commands/run_filter_options.hpp"
#include "cli/terminal/human_time.hpp"
#include "cli/terminal/text_table.hpp"
#include "cli/verb.hpp"

namespace posthorn {
namespace {

struct run_search_options {
  run_filter_options filter;
  std::string after;
  std::uint64_t count = 100;
};

std::vector<std::string> row_of_found_run(const boost::json::value& run) {
  const auto time = [&run](std::string_view key) {
    return part(run, key).is_null() ? "-" : human_time(static_cast<std::int64_t>(number_at(run, key)));
  };
  std::string attributes;
  if (const auto* const all = part(run, "attributes").if_object()) {
    for (const auto& [name, value] : *all)
      attributes += (attributes.empty() ? "" : " ") + std::string{name} + '=' + cell_of(value);
  }
  return {text_at(run, "name"), text_at(run, "state"), time("started_at"), time("ended_at"), attributes};
}

exit_code search_matching_runs(const command_context& c, const run_search_options& o) {
  const auto found =
      http_get_json(c.access, "/api/runs" + o.filter.query() + "&count=" + std::to_string(o.count) +
                                  "&after=" + percent_encoded(o.after));
  if (!found) return c.fail(found.error());
  if (c.is_json) return show_json(c, *found);
  text_table table{{{"NAME"}, {"STATE"}, {"STARTED"}, {"ENDED"}, {"ATTRIBUTES"}}};
  for (const auto& run : items_at(*found, "runs")) table.add_row(row_of_found_run(run));
  c.out << table.to_string(c.screen);
  if (const auto next = text_at(*found, "next"); !next.empty())
    c.out << "there are more: --after " << printable(next) << '\n';
  return exit_code::ok;
}

exit_code count_matching_runs(const command_context& c, const run_filter_options& filter) {
  const auto counted = http_get_json(c.access, "/api/runs/count" + filter.query());
  if (!counted) return c.fail(counted.error());
  if (c.is_json) return show_json(c, *counted);
  c.out << matches_in_words(*counted) << '\n';
  return exit_code::ok;
}

}  // namespace

void add_run_search(CLI::App& app, command_context& context) {
  auto& group = *app.get_subcommand("workflows");
  const auto [searching, wanted] =
      add_verb(group, context, "search", "Find runs by attributes, state and time", search_matching_runs);
  wanted->filter.add_to(*searching);
  searching->add_option("--after", wanted->after, "Continue where the previous page ended")
      ->option_text("CURSOR");
  searching->add_option("--count", wanted->count, "Maximum number of runs (100)")
      ->check(CLI::Range(1, 1000))
      ->option_text("N");
  const auto [counting, counted] =
      add_verb(group, context, "count", "Count the runs that a search would find", count_matching_runs);
  counted->add_to(*counting);
}

}  // namespace posthorn
