#include "node/config/settings_file.hpp"

#include "base/saved_text.hpp"
#include "node/config/added_settings.hpp"
#include "node/config/endpoint_setting.hpp"
#include "node/config/process_setting.hpp"
#include "node/config/rabbitmq_config.hpp"
#include "node/config/setting_value.hpp"

#include <algorithm>
#include <cctype>
#include <cstddef>
#include <optional>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include <toml++/toml.h>

namespace posthorn {

namespace {

// One line of the file that sets something.
struct file_entry {
  std::string name;  // amqp.heartbeat
  found_value value;
  std::size_t line;
  const toml::array* list = nullptr;  // null unless the value is an array
};

// The deepest value of a setting is a string in a list in a table in a list.
found_value found_in(const toml::node& node, int levels_left = 3) {
  if (levels_left < 0) return {{}, true, {}};
  found_value found{{}, true, {}};
  if (const auto* text = node.as_string()) found.value = text->get();
  if (const auto* number = node.as_integer()) found.value = number->get();
  if (const auto* number = node.as_floating_point()) found.value = number->get();
  if (const auto* truth = node.as_boolean()) found.value = truth->get();
  if (const auto* list = node.as_array()) {
    auto& texts = found.value.emplace<std::vector<std::string>>();
    for (const auto& item : *list) texts.push_back(item.value_or(std::string{}));
    for (const auto& item : *list) found.children.push_back(found_in(item, levels_left - 1));
  }
  if (const auto* table = node.as_table()) {
    found.is_table = true;
    for (const auto& [key, item] : *table)
      found.children.emplace_back(found_in(item, levels_left - 1)).key = key.str();
  }
  if (found.text() != nullptr) {
    found.shown = toml_string(*found.text());
  } else {
    std::ostringstream shown;
    node.visit([&](const auto& concrete) { shown << concrete; });
    found.shown = shown.str();
  }
  return found;
}

bool takes_table(const std::string& name) {
  if (name == process_table_name) return true;
  return std::any_of(setting_table().begin(), setting_table().end(), [&name](const setting& row) {
    return (std::holds_alternative<string_map_setting settings::*>(row.member) ||
            std::holds_alternative<std::vector<ldap_grant> settings::*>(row.member)) &&
           row.name() == name;
  });
}

void flatten(const toml::table& from, const std::string& prefix, std::vector<file_entry>& out) {
  for (const auto& [key, node] : from) {
    std::string name = prefix.empty() ? std::string{key.str()} : prefix + '.' + std::string{key.str()};
    if (const auto* inner = node.as_table(); inner != nullptr && !takes_table(name)) {
      // An empty table is looked at too: a header that nobody knows is a mistake, even before its first key.
      if (inner->empty())
        out.push_back({std::move(name), {}, node.source().begin.line});
      else
        flatten(*inner, name, out);
      continue;
    }
    out.push_back({std::move(name), found_in(node), node.source().begin.line, node.as_array()});
  }
}

bool is_known_table(std::string_view name) {
  return std::any_of(setting_table().begin(), setting_table().end(),
                     [&](const setting& row) { return row.table == name; });
}

endpoint_settings read_endpoints(const toml::array& tables, std::string_view file_name,
                                 setting_faults& wrong) {
  const auto passes = [file_name, &wrong](const toml::node& at, const result<void>& outcome) {
    if (outcome) return true;
    wrong.add(std::string{file_name} + ':' + std::to_string(at.source().begin.line) +
              ": zmtp.endpoint: " + outcome.error().text);
    return false;
  };
  endpoint_settings all;
  for (const auto& table : tables) {
    endpoint_setting one;
    bool is_valid = true;
    for (const auto& [key, node] : *table.as_table()) {
      if (!passes(node, set_endpoint_key(one, key.str(), found_in(node)))) is_valid = false;
    }
    if (is_valid) passes(table, add_endpoint(all, std::move(one)));
  }
  return all;
}

void apply_processes(const file_entry& entry, std::string_view file_name, std::vector<process_setting>& all,
                     setting_faults& wrong) {
  const auto report = [&entry, file_name, &wrong](std::size_t line, const std::string& text) {
    wrong.add(std::string{file_name} + ':' + std::to_string(line) + ": " + entry.name + ": " + text);
  };
  if (entry.list == nullptr) return report(entry.line, "begin each process with [[workers.process]]");
  for (const auto& table : *entry.list) {
    auto one = read_process_setting(found_in(table));
    if (!one)
      report(table.source().begin.line, one.error().text);
    else if (std::ranges::count(all, one->name, &process_setting::name) != 0)
      report(table.source().begin.line, "two processes have the name " + toml_string(one->name));
    else
      all.push_back(std::move(*one));
  }
}

void apply_entry(const setting& row, const file_entry& entry, std::string_view file_name, settings& values,
                 setting_faults& wrong) {
  const auto* const endpoints = std::get_if<endpoint_settings settings::*>(&row.member);
  const bool has_tables = entry.list != nullptr && (entry.list->empty() || entry.list->is_array_of_tables());
  if (endpoints != nullptr && has_tables) {
    values.*(*endpoints) = read_endpoints(*entry.list, file_name, wrong);
  } else if (!assign(row, entry.value, values)) {
    wrong.add(std::string{file_name} + ':' + std::to_string(entry.line) + ": " +
              bad_value(row, entry.name, entry.value));
  }
}

void apply_added_entry(const file_entry& entry, const std::string& where, settings& values,
                       setting_faults& wrong) {
  const bool is_empty_table = !entry.value.is_typed && entry.name.find('.') == std::string::npos;
  if (is_empty_table || apply_added(entry.name, entry.value, {origin_kind::file, where}, values, wrong))
    return;
  wrong.add(where + ": unknown key " + entry.name + ": " +
            advice_on_added(entry.name, origin_kind::file, values));
}

void apply_parsed(const toml::table& parsed, std::string_view file_name, effective_settings& effective,
                  setting_faults& wrong) {
  std::vector<file_entry> entries;
  flatten(parsed, {}, entries);
  std::stable_sort(entries.begin(), entries.end(),
                   [](const file_entry& a, const file_entry& b) { return a.line < b.line; });
  for (const auto& entry : entries) {
    std::string where = std::string{file_name} + ':' + std::to_string(entry.line);
    if (!entry.value.is_typed && is_known_table(entry.name)) continue;
    const auto row = std::find_if(setting_table().begin(), setting_table().end(),
                                  [&](const setting& candidate) { return candidate.name() == entry.name; });
    if (entry.name == process_table_name) {
      apply_processes(entry, file_name, effective.values.workers_processes, wrong);
    } else if (is_in_added_table(entry.name) && !effective.values.added.empty()) {
      apply_added_entry(entry, where, effective.values, wrong);
    } else if (row == setting_table().end()) {
      wrong.add(where + ": " + unknown_key(entry.name, effective.values.program_name));
    } else {
      apply_entry(*row, entry, file_name, effective.values, wrong);
      effective.origins[static_cast<std::size_t>(row - setting_table().begin())] = {origin_kind::file,
                                                                                    std::move(where)};
    }
  }
}

// Between the quotes of a value every character counts; elsewhere no TOML has a no-break space.
std::string with_plain_gaps(std::string_view text) {
  std::string out;
  char quote = 0;
  for (std::size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    if (c == '\n') quote = 0;
    if (quote == '"' && c == '\\') {
      out += text.substr(i++, 2);
      continue;
    }
    if (quote == 0 && text.substr(i).starts_with("\xC2\xA0")) {
      out += ' ';
      ++i;
      continue;
    }
    if (quote == 0 ? c == '"' || c == '\'' || c == '#' : c == quote) quote = quote == 0 ? c : '\0';
    out += c;
  }
  return out;
}

// Returns nullopt if no setting has this key, with or without its table.
std::optional<bool> is_secret_key(std::string_view key, const settings& values) {
  std::optional<bool> out;
  const auto consider = [key, &out](const std::string& name, bool is_secret) {
    if (name == key || name.ends_with('.' + std::string{key})) out = out.value_or(false) || is_secret;
  };
  for (const auto& row : setting_table())
    consider(row.name(), std::holds_alternative<std::optional<secret> settings::*>(row.member));
  for (const auto& row : values.added) consider(row.name(), row.is_secret);
  return out;
}

// Says what to write instead of a slip that people often make, or else what the library says of the line.
std::string syntax_fault(std::string_view text, const toml::parse_error& failure, const settings& values) {
  for (std::size_t line = 1; line < failure.source().begin.line; ++line)
    text.remove_prefix(std::min(text.size(), text.find('\n') + 1));
  text = text.substr(0, text.find_first_of("\r\n"));
  text.remove_prefix(std::min(text.size(), text.find_first_not_of(" \t")));
  const auto equals = text.find('=');
  if (text.starts_with('[') && text.find(']') == std::string_view::npos)
    return "a table name must be enclosed in [ and ]";
  if (text.starts_with('[')) return std::string{failure.description()};
  if (equals == std::string_view::npos) return "expected KEY = VALUE, or a comment that starts with #";
  const auto key = text.substr(0, text.find_last_not_of(" \t", equals - 1) + 1);
  // Any part of a line that names no setting may be a password.
  const auto is_secret = is_secret_key(key, values);
  if (!is_secret) return "expected KEY = VALUE, with strings in quotes, and each key only once";
  auto value = text.substr(equals + 1);
  value.remove_prefix(std::min(value.size(), value.find_first_not_of(" \t")));
  if (value.empty() || value.starts_with('#')) return "missing value after " + std::string{key} + " =";
  if (value.starts_with('"') && value.find('"', 1) == std::string_view::npos)
    return "the string after " + std::string{key} + " = has no closing quote";
  if (*is_secret) return std::string{key} + " must be set once, to a string in 'single quotes'";
  const auto word = value.substr(0, value.find_first_of(" \t#\""));
  const bool is_text = std::isalpha(static_cast<unsigned char>(value.front())) != 0 ||
                       word.find_first_of("/*:") != std::string_view::npos;
  if (is_text && word != "true" && word != "false")
    return "strings must be quoted: " + std::string{key} + " = \"" + std::string{word} + '"';
  return std::string{failure.description()};
}

}  // namespace

found_value value_from_toml(std::string_view text) {
  try {
    const toml::table parsed = toml::parse("value = " + std::string{text});
    if (parsed.size() == 1) return found_in(*parsed.get("value"));
  } catch (const toml::parse_error&) {
    // The caller says what it expected.
  }
  return {};
}

void apply_file(std::string_view file_text, std::string_view file_name, effective_settings& effective,
                setting_faults& wrong, bool skips_added_tables) {
  auto text = saved_text(file_text);
  if (!text) return wrong.add(std::string{file_name} + ": " + text.error().text);
  if (is_rabbitmq_config(*text)) {
    return wrong.add(std::string{file_name} +
                     ": this is a RabbitMQ configuration file: `posthorn import-config " +
                     std::string{file_name} + "` converts it for posthornd");
  }
  // The library tells of a syntax error by an exception, and is asked only here.
  const auto plain = with_plain_gaps(*text);
  try {
    toml::table parsed = toml::parse(plain, file_name);
    if (skips_added_tables) {
      for (const auto table : {app_table_name, worker_table_name}) parsed.erase(table);
    }
    apply_parsed(parsed, file_name, effective, wrong);
  } catch (const toml::parse_error& failure) {
    wrong.add(std::string{file_name} + ':' + std::to_string(failure.source().begin.line) +
              ": invalid TOML: " + syntax_fault(plain, failure, effective.values));
  }
}

}  // namespace posthorn
