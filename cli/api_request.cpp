#include "cli/api_request.hpp"

#include "base/answer_field.hpp"
#include "cli/terminal/terminal.hpp"
#include "cli/terminal/text_table.hpp"

#include <boost/json/array.hpp>
#include <boost/json/serialize.hpp>

#include <string_view>
#include <utility>

namespace posthorn {

namespace json = boost::json;

exit_code carry_out(const command_context& context, const http_order& wanted, const std::string& done) {
  const auto answer = http_order_ok(context.access, wanted);
  if (!answer) return context.fail(answer.error());
  if (!answer->warnings.empty()) context.err << "posthorn: warning: " << printable(answer->warnings) << '\n';
  const bool was_there = answer->status != 404;
  if (!context.is_json && !context.is_quiet)
    context.out << (was_there ? printable(done) : "there was nothing to delete") << '\n';
  return exit_code::ok;
}

exit_code order(const command_context& context, const char* method, const std::string& path,
                const std::optional<json::object>& body, const std::string& done, const std::string& reason) {
  return carry_out(context, {method, path, body ? json::serialize(*body) : std::string{}, reason}, done);
}

exit_code order_to_delete(const command_context& context, const std::string& path, const std::string& done,
                          bool is_fine_without, const std::optional<json::object>& body) {
  return carry_out(
      context, {"DELETE", path, body ? json::serialize(*body) : std::string{}, {}, is_fine_without}, done);
}

exit_code show_json(const command_context& context, const json::value& answer) {
  context.out << json::serialize(answer) << '\n';
  return exit_code::ok;
}

std::string cell_of(const json::value& value) {
  if (value.is_null()) return "-";
  if (value.is_string()) return std::string{std::string_view{value.get_string()}};
  if (const auto* list = value.if_array()) {
    std::string out;
    for (const auto& each : *list) out += (out.empty() ? "" : ", ") + cell_of(each);
    return out.empty() ? "-" : out;
  }
  return json::serialize(value);
}

exit_code list(const command_context& context, const std::string& path,
               const std::vector<listed_column>& columns) {
  const auto answer = http_get_list(context.access, path);
  return answer ? show_list(context, *answer, columns) : context.fail(answer.error());
}

exit_code show_list(const command_context& context, const json::array& entries,
                    const std::vector<listed_column>& columns) {
  if (context.is_json) {
    context.out << json::serialize(entries) << '\n';
    return exit_code::ok;
  }
  std::vector<text_table::column> titles;
  for (const auto& c : columns) titles.push_back({c.title, text_table::align::left});
  text_table table{std::move(titles)};
  for (const auto& each : entries) {
    std::vector<std::string> cells;
    for (const auto& c : columns) cells.push_back(cell_of(part(each, c.key)));
    table.add_row(std::move(cells));
  }
  context.out << table.to_string(context.screen);
  return exit_code::ok;
}

}  // namespace posthorn
