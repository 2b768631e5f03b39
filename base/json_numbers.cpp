#include "base/json_numbers.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>
#include <deque>
#include <limits>
#include <map>
#include <optional>
#include <vector>

namespace posthorn {

namespace {

struct written_double {
  std::string_view text;
  double value = 0;
};

template <class Number>
std::optional<Number> read_whole_number(std::string_view text) {
  Number out{};
  const auto read = std::from_chars(text.data(), text.data() + text.size(), out);
  return read.ec == std::errc{} && read.ptr == text.data() + text.size() ? std::optional{out} : std::nullopt;
}

// Leaves out the numbers that a parser keeps as integers, and those beyond the range of a double.
std::vector<written_double> doubles_in(std::string_view json) {
  std::vector<written_double> out;
  for (std::size_t at = 0; (at = json.find_first_of("\"-0123456789", at)) != std::string_view::npos;) {
    if (json[at] == '"') {
      for (++at; at < json.size() && json[at] != '"';) at += json[at] == '\\' ? 2U : 1U;
      ++at;
      continue;
    }
    const auto text = json.substr(at, json.find_first_not_of("+-.0123456789eE", at) - at);
    at += text.size();
    if (read_whole_number<std::int64_t>(text) || read_whole_number<std::uint64_t>(text)) continue;
    if (const auto value = read_whole_number<double>(text)) out.push_back({text, *value});
  }
  return out;
}

std::string significant_digits(std::string_view number) {
  std::string out;
  for (const char next : number.substr(0, number.find_first_of("eE"))) {
    if (next >= (out.empty() ? '1' : '0') && next <= '9') out += next;
  }
  return out.substr(0, out.find_last_not_of('0') + 1);
}

bool has_many_digits(const written_double& number) {
  return significant_digits(number.text).size() > std::numeric_limits<double>::digits10;
}

}  // namespace

std::string with_digits_of(std::string_view source, std::string printed) {
  const auto given = doubles_in(source);
  if (std::ranges::none_of(given, has_many_digits)) return printed;
  // Several numbers may have the same nearest double. They keep their order.
  std::map<double, std::deque<written_double>> by_value;
  for (const auto& number : given) by_value[number.value].push_back(number);
  std::string out;
  std::size_t copied = 0;
  for (const auto& number : doubles_in(printed)) {
    auto& same = by_value[number.value];
    if (same.empty()) continue;
    const auto original = same.front();
    same.pop_front();
    if (significant_digits(original.text) == significant_digits(number.text)) continue;
    const auto at = static_cast<std::size_t>(number.text.data() - printed.data());
    out.append(printed, copied, at - copied).append(original.text);
    copied = at + number.text.size();
  }
  return out.append(printed, copied);
}

result<void> check_numbers_fit_doubles(std::string_view text) {
  constexpr std::size_t digits_max = 100, shown_max = 40;
  for (const auto& number : doubles_in(text)) {
    if (!has_many_digits(number)) continue;
    const auto digits = significant_digits(number.text);
    std::array<char, 2 * digits_max> nearest{};
    const auto* const end =
        std::to_chars(nearest.begin(), nearest.end(), number.value, std::chars_format::scientific,
                      static_cast<int>(std::min(digits.size(), digits_max)) - 1)
            .ptr;
    if (significant_digits({nearest.data(), end}) != digits)
      return refused("the number " + std::string{number.text.substr(0, shown_max)} +
                     " has more digits than can be stored: write it as a string");
  }
  return {};
}

}  // namespace posthorn
