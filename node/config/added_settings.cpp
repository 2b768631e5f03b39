#include "node/config/added_settings.hpp"

#include "base/quantity.hpp"
#include "base/secret_file.hpp"
#include "base/typed_text.hpp"
#include "base/url.hpp"
#include "node/config/login_setting.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <set>

namespace posthorn {
namespace {

template <class Number>
bool read_added_number(const found_value& found, Number& out) {
  if (const auto* const exact = std::get_if<Number>(&found.value)) {
    out = *exact;
    return true;
  }
  if (const auto* const whole = std::get_if<std::int64_t>(&found.value)) {
    out = static_cast<Number>(*whole);
    return true;
  }
  if (found.text() == nullptr) return false;
  const auto text = with_plain_spaces(*found.text());
  const auto read = std::from_chars(text.data(), text.data() + text.size(), out);
  return read.ec == std::errc{} && read.ptr == text.data() + text.size();
}

// Each overload returns what it has expected, or an empty string if the value is valid.
struct added_value_reader {
  const added_setting& row;
  const found_value& found;

  std::string operator()(std::string& out) const {
    return read_value(found, out) ? "" : "a string of up to 4096 bytes without control characters";
  }
  std::string operator()(bool& out) const { return read_value(found, out) ? "" : "true or false"; }
  std::string operator()(std::int64_t& out) const {
    if (read_added_number(found, out) && out >= row.min && out <= row.max) return "";
    return "a whole number from " + std::to_string(row.min) + " to " + std::to_string(row.max);
  }
  std::string operator()(double& out) const {
    return read_added_number(found, out) && std::isfinite(out) ? "" : "a number";
  }
  std::string operator()(std::chrono::milliseconds& out) const {
    const auto time = found.text() == nullptr ? std::nullopt : duration_from(*found.text());
    out = time.value_or(out);
    return time ? "" : R"(a duration with a unit, such as "10 s" or "2 h")";
  }
  std::string operator()(std::vector<std::string>& out) const {
    return read_value(found, out) ? "" : "an array of strings, or a comma-separated list";
  }
};

struct added_value_writer {
  std::string operator()(const std::string& value) const { return toml_string(value); }
  std::string operator()(bool value) const { return value ? "true" : "false"; }
  std::string operator()(std::int64_t value) const { return std::to_string(value); }
  std::string operator()(double value) const {
    std::array<char, 32> digits{};
    const std::string out{digits.data(),
                          std::to_chars(digits.data(), digits.data() + digits.size(), value).ptr};
    return out.find_first_of(".en") == std::string::npos ? out + ".0" : out;
  }
  std::string operator()(std::chrono::milliseconds value) const { return toml_string(duration_text(value)); }
  std::string operator()(const std::vector<std::string>& value) const { return as_toml(value); }
};

std::string name_in_source(const added_setting& row, origin_kind source) {
  if (source == origin_kind::command_line) return row.flag();
  return source == origin_kind::environment ? row.variable() : row.name();
}

// Returns null if the declaration is valid.
const char* declaration_error(const program_setting& row) {
  if (row.key.empty() ||
      row.key.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_") != std::string::npos)
    return "a key consists of lowercase letters, digits and '_'";
  if (row.is_secret && !std::holds_alternative<std::string>(row.value)) return "a secret must be a string";
  const auto* const number = std::get_if<std::int64_t>(&row.value);
  if (number == nullptr && (row.min != program_setting{}.min || row.max != program_setting{}.max))
    return "only a whole number can have a range";
  if (number != nullptr && !row.is_required && (*number < row.min || *number > row.max))
    return "its default is outside its range";
  return nullptr;
}

// If both are set, the later source wins.
result<void> read_added_secret(added_setting& hidden, const added_setting& file) {
  const auto& path = std::get<std::string>(file.value);
  auto& text = std::get<std::string>(hidden.value);
  if (path.empty() || (!text.empty() && hidden.from.kind > file.from.kind)) return {};
  if (!text.empty() && hidden.from.kind == file.from.kind)
    return refused(hidden.name() + " and " + file.name() + " are both set: remove one");
  const auto read = read_secret_file(path);
  if (!read) return with_context(file.name() + ": ", read.error());
  text = read->reveal();
  hidden.from = {file.from.kind, file.name()};
  return {};
}

bool is_added_setting_missing(const added_setting& row) {
  const auto* const text = std::get_if<std::string>(&row.value);
  return row.is_required && (row.from.where.empty() || (text != nullptr && text->empty()));
}

}  // namespace

std::string added_setting::name() const { return table + '.' + key; }

std::string added_setting::variable() const { return "POSTHORN_" + in_capitals(table + '_' + key); }

std::string added_setting::flag() const {
  auto out = "--" + table + '-' + key;
  std::ranges::replace(out, '_', '-');
  return out;
}

result<std::vector<added_setting>> declare_settings(const std::vector<program_setting>& declared) {
  std::vector<added_setting> out;
  for (const auto& row : declared) {
    out.push_back({row});
    if (const auto* const why = declaration_error(row))
      return refused("the program's setting " + out.back().name() + " is invalid: " + why);
    if (row.is_secret)
      out.push_back({{row.table, row.key + "_file", "file that contains " + out.back().name(), {}}});
  }
  std::set<std::string> names;
  for (const auto& row : out) {
    if (!names.insert(row.name()).second) return refused("the program declares " + row.name() + " twice");
  }
  return out;
}

bool is_in_added_table(std::string_view name) {
  const auto table = name.substr(0, name.find('.'));
  return table == app_table_name || table == worker_table_name;
}

bool apply_added(std::string_view name, const found_value& found, const origin& from, settings& values,
                 setting_faults& wrong) {
  const auto row = std::ranges::find_if(
      values.added, [&](const added_setting& one) { return name_in_source(one, from.kind) == name; });
  if (row == values.added.end()) return false;
  row->from = from;
  const auto expected = std::visit(added_value_reader{*row, found}, row->value);
  if (expected.empty()) return true;
  auto source = from.where;
  if (from.kind == origin_kind::environment) source = "environment";
  if (from.kind == origin_kind::command_line) source = "command line";
  const bool is_shown =
      !row->is_secret && !found.shown.empty() && found.shown.find('\n') == std::string::npos;
  wrong.add(source + ": " + std::string{name} + (is_shown ? " = " + found.shown : "") + ": expected " +
            expected);
  return true;
}

std::string advice_on_added(std::string_view name, origin_kind source, const settings& values) {
  for (const auto& row : values.added) {
    if (const auto known = name_in_source(row, source); letters_between(name, known) <= 2)
      return "did you mean " + known + '?';
  }
  return '`' + values.program_name + " --help-all` lists all settings";
}

void finish_added_settings(settings& values, setting_faults& wrong) {
  for (std::size_t i = 0; i < values.added.size(); ++i) {
    auto& row = values.added[i];
    const auto read = row.is_secret ? read_added_secret(row, values.added.at(i + 1)) : result<void>{};
    if (!read) {
      wrong.add(read.error().text);
    } else if (is_added_setting_missing(row)) {
      wrong.add(row.name() + " is required: set it in the configuration file, in " + row.variable() +
                " or with " + row.flag() + (row.is_secret ? "-file" : ""));
    }
  }
}

std::vector<std::string> changed_added_settings(const settings& before, const settings& after) {
  expects(before.added.size() == after.added.size(), "a program declares its settings once");
  std::vector<std::string> out;
  for (std::size_t i = 0; i < before.added.size(); ++i) {
    if (before.added[i].value != after.added[i].value) out.push_back(before.added[i].name());
  }
  return out;
}

std::string shown_value(const added_setting& row) {
  expects(!row.is_secret, "a secret is never shown");
  return without_url_passwords(std::visit(added_value_writer{}, row.value));
}

}  // namespace posthorn
