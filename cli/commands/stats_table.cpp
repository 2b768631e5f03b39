#include "cli/commands/stats_table.hpp"

#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "cli/terminal/human_time.hpp"
#include "cli/terminal/text_table.hpp"

#include <algorithm>
#include <utility>

namespace posthorn {
namespace {

std::string stats_cell(const boost::json::value& row, std::string_view key) {
  const auto& value = part(row, key);
  if (value.is_null()) return "-";
  if (!value.is_int64() || key.ends_with("offset")) return cell_of(value);
  return key.ends_with("_ms") ? human_duration(std::chrono::milliseconds{value.get_int64()})
                              : with_thousands(number_at(row, key));
}

}  // namespace

result<boost::json::value> fetch_stats(const command_context& context, const http_order& request) {
  const auto answer = http_order_ok(context.access, request);
  if (!answer) return answer.error();
  if (!answer->warnings.empty()) context.err << "posthorn: warning: " << printable(answer->warnings) << '\n';
  return json_value(answer->body);
}

void print_stats(const command_context& context, const boost::json::array& rows,
                 const std::vector<listed_column>& columns) {
  std::vector<text_table::column> titles;
  for (const auto& column : columns) {
    const bool has_numbers = std::any_of(
        rows.begin(), rows.end(), [&column](const auto& row) { return part(row, column.key).is_number(); });
    titles.push_back({column.title, has_numbers ? text_table::align::right : text_table::align::left});
  }
  text_table table{std::move(titles)};
  for (const auto& row : rows) {
    std::vector<std::string> cells;
    cells.reserve(columns.size());
    for (const auto& column : columns) cells.push_back(stats_cell(row, column.key));
    table.add_row(std::move(cells));
  }
  context.out << table.to_string(context.screen);
}

exit_code show_stats_list(const command_context& context, const std::string& path,
                          const std::vector<listed_column>& columns, std::string_view if_empty) {
  const auto rows = fetch_stats(context, {"GET", path});
  if (!rows) return context.fail(rows.error());
  if (!rows->is_array()) return context.fail(refused("the response is not a list"));
  if (context.is_json) return show_json(context, *rows);
  if (rows->get_array().empty()) {
    context.out << if_empty << '\n';
  } else {
    print_stats(context, rows->get_array(), columns);
  }
  return exit_code::ok;
}

}  // namespace posthorn
