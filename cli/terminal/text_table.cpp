#include "cli/terminal/text_table.hpp"

#include "base/result.hpp"

#include <algorithm>
#include <utility>

namespace posthorn {
namespace {

constexpr std::size_t gap = 2;  // between columns

}  // namespace

void text_table::add_row(std::vector<std::string> cells) {
  expects(cells.size() == columns_.size(), "a row has a cell for each column");
  for (auto& cell : cells) cell = printable(cell);
  rows_.push_back(std::move(cells));
}

std::vector<std::size_t> text_table::widths_on(const terminal& on) const {
  constexpr std::size_t readable = 12;
  std::vector<std::size_t> out;
  std::size_t sum = 0;
  for (std::size_t i = 0; i < columns_.size(); ++i) {
    std::size_t width = width_of(columns_[i].title);
    for (const auto& row : rows_) width = std::max(width, width_of(row[i]));
    out.push_back(width);
    sum += width + (i == 0 ? 0 : gap);
  }
  while (on.columns != 0 && sum > on.columns) {
    std::size_t widest = columns_.size();
    for (std::size_t i = 0; i < columns_.size(); ++i) {
      const auto least = std::max(readable, width_of(columns_[i].title));
      if (columns_[i].side != align::left || out[i] <= least) continue;
      if (widest == columns_.size() || out[i] > out[widest]) widest = i;
    }
    if (widest == columns_.size()) break;
    --out[widest];
    --sum;
  }
  return out;
}

std::string text_table::to_string(const terminal& on) const {
  const auto widths = widths_on(on);
  std::string out;
  const auto add_line = [&](const auto& cell_of) {
    std::string line;
    for (std::size_t i = 0; i < columns_.size(); ++i) {
      const auto cell = shortened(cell_of(i), widths[i], on);
      const std::string rest(widths[i] - std::min(widths[i], width_of(cell)), ' ');
      if (i != 0) line += std::string(gap, ' ');
      line += columns_[i].side == align::right ? rest + cell : cell + rest;
    }
    line.erase(line.find_last_not_of(' ') + 1);
    out += line + '\n';
  };
  if (std::any_of(columns_.begin(), columns_.end(), [](const column& c) { return !c.title.empty(); })) {
    add_line([&](std::size_t i) -> const std::string& { return columns_[i].title; });
  }
  for (const auto& row : rows_) {
    add_line([&](std::size_t i) -> const std::string& { return row[i]; });
  }
  return out;
}

std::string with_thousands(unsigned long long number) {
  std::string digits = std::to_string(number);
  for (std::size_t at = digits.size(); at > 3; at -= 3) digits.insert(at - 3, 1, ',');
  return digits;
}

}  // namespace posthorn
