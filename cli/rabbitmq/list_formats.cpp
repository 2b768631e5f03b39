#include "cli/rabbitmq/list_formats.hpp"

#include "cli/terminal/terminal.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>

#include <algorithm>
#include <cstddef>
#include <utility>

namespace posthorn {
namespace {

namespace json = boost::json;

// Lists stand in brackets: [monitoring, policymaker].
std::string cell(const json::value& value) {
  if (value.is_null()) return {};
  if (value.is_string()) return std::string{std::string_view{value.get_string()}};
  const auto* const all = value.if_array();
  if (all == nullptr) return json::serialize(value);
  std::string out = "[";
  for (const auto& each : *all) out += (out.size() == 1 ? "" : ", ") + cell(each);
  return out + ']';
}

// rabbitmqadmin is a program in Python, and its words are: True, and `monitoring policymaker`.
std::string cell_of_python(const json::value& value) {
  if (value.is_bool()) return value.get_bool() ? "True" : "False";
  const auto* const all = value.if_array();
  if (all == nullptr) return cell(value);
  std::string out;
  for (const auto& each : *all) out += (out.empty() ? "" : " ") + cell_of_python(each);
  return out;
}

std::string as_json(const printed_list& list) {
  json::array out;
  for (const auto& row : list.rows) {
    json::object entry;
    for (std::size_t i = 0; i < row.size(); ++i) entry[list.columns[i]] = row[i];
    out.push_back(std::move(entry));
  }
  return json::serialize(out) + '\n';
}

std::string quoted_for_csv(std::string text) {
  if (text.find_first_of(",\"\n") == std::string::npos) return text;
  for (std::size_t at = 0; (at = text.find('"', at)) != std::string::npos; at += 2) text.insert(at, "\"");
  return '"' + text + '"';
}

// One line for each row.
template <class Cell>
std::string lines(const printed_list& list, std::string_view between, bool has_titles, const Cell& cell_at) {
  std::string out;
  const auto add = [&](const auto& values) {
    for (std::size_t i = 0; i < values.size(); ++i) (i == 0 ? out : out += between) += cell_at(i, values[i]);
    out += '\n';
  };
  if (has_titles && !list.rows.empty()) {
    for (std::size_t i = 0; i < list.columns.size(); ++i) (i == 0 ? out : out += between) += list.columns[i];
    out += '\n';
  }
  for (const auto& row : list.rows) add(row);
  return out;
}

std::string quoted_for_shell(std::string text) {
  for (std::size_t at = 0; (at = text.find_first_of("\\\"$`", at)) != std::string::npos; at += 2)
    text.insert(at, "\\");
  return '"' + text + '"';
}

std::string as_blocks(const printed_list& list) {
  constexpr std::size_t width = 80;
  const auto line = '\n' + std::string(width, '-') + "\n";
  std::size_t widest = 0;
  for (const auto& column : list.columns) widest = std::max(widest, column.size());
  std::string out = list.rows.empty() ? std::string{} : line;
  for (const auto& row : list.rows) {
    out += '\n';
    for (std::size_t i = 0; i < row.size(); ++i) {
      out += std::string(widest - list.columns[i].size(), ' ') + list.columns[i] + ": " +
             printable(cell_of_python(row[i])) + '\n';
    }
    out += line;
  }
  return out;
}

std::string as_boxes(const printed_list& list) {
  if (list.rows.empty()) return "No items\n";
  const auto text_of = [](const json::value& value) {
    return value.is_object() && value.get_object().empty() ? std::string{} : printable(cell_of_python(value));
  };
  std::vector<std::size_t> widths;
  std::string rule = "+", titles = "|";
  for (const auto& title : list.columns) {
    auto width = width_of(title);
    for (const auto& row : list.rows) width = std::max(width, width_of(text_of(row[widths.size()])));
    widths.push_back(width);
    const auto room = width - width_of(title);
    rule += std::string(width + 2, '-') + '+';
    titles += std::string(room / 2 + 1, ' ') + title + std::string(room - room / 2, ' ') + " |";
  }
  const auto rows = lines(list, "", false, [&](std::size_t i, const json::value& value) {
    const auto text = text_of(value);
    return (i == 0 ? "| " : " ") + text + std::string(widths[i] - width_of(text), ' ') + " |";
  });
  return rule + '\n' + titles + '\n' + rule + '\n' + rows + rule + '\n';
}

}  // namespace

std::string formatted(const printed_list& list, std::string_view format, bool has_titles) {
  if (format.ends_with("json")) return as_json(list);
  if (format == "boxes") return as_boxes(list);
  if (format == "long") return as_blocks(list);
  if (format == "csv") {
    return lines(list, ",", has_titles, [](std::size_t, const json::value& value) {
      auto text = printable(cell(value));
      // A spreadsheet would run a name such as =1+1 as a formula. An apostrophe marks it as text.
      if (value.is_string() && text.find_first_of("=+-@\t\r") == 0) text.insert(0, "'");
      return quoted_for_csv(std::move(text));
    });
  }
  if (format == "tsv") {
    return lines(list, "\t", has_titles,
                 [](std::size_t, const json::value& value) { return printable(cell_of_python(value)); });
  }
  if (format == "kvp") {
    return lines(list, " ", false, [&](std::size_t i, const json::value& value) {
      return list.columns[i] + '=' + quoted_for_shell(printable(cell_of_python(value)));
    });
  }
  if (format == "bash") {
    std::string out;
    for (const auto& row : list.rows)
      out += (out.empty() ? "" : " ") + printable(cell_of_python(row.front()));
    return out + '\n';
  }
  return lines(list, "\t", has_titles,
               [](std::size_t, const json::value& value) { return printable(cell(value)); });
}

}  // namespace posthorn
