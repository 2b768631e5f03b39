#include "cli/states/state_text.hpp"

#include "base/json_members.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "cli/states/state_calls.hpp"

#include <algorithm>
#include <charconv>

namespace posthorn {
namespace {

// Two long values are shown from shortly before their first difference.
std::string shown_value(std::string_view own, std::string_view other) {
  constexpr std::size_t size_max = 80, lead = 20;
  if (own.empty()) return "(none)";
  const auto same = static_cast<std::size_t>(std::ranges::mismatch(own, other).in1 - own.begin());
  const auto skipped = same + lead > size_max ? cut_between_characters(own, same - lead).size() : 0;
  const auto shown = cut_between_characters(own.substr(skipped), size_max);
  return (skipped == 0 ? "" : "...") + std::string{shown} +
         (skipped + shown.size() < own.size() ? "..." : "");
}

std::vector<std::string> steps_of_path(std::string_view path) {
  const bool is_pointer = path.starts_with('/');
  std::vector<std::string> out(1);
  for (std::size_t at = is_pointer ? 1 : 0; at < path.size(); ++at) {
    if (path[at] == (is_pointer ? '/' : '.')) {
      out.emplace_back();
    } else if (is_pointer && (path.substr(at, 2) == "~0" || path.substr(at, 2) == "~1")) {
      out.back() += path[++at] == '0' ? '~' : '/';
    } else {
      out.back() += path[at];
    }
  }
  return out;
}

// Returns an empty text if the object or array lacks it.
std::string_view child_of_json(std::string_view parent, const std::string& step) {
  if (const auto elements = json_elements(parent, state_depth_max)) {
    std::size_t index = 0;
    const auto [end, failure] = std::from_chars(step.data(), step.data() + step.size(), index);
    const bool is_index = failure == std::errc{} && end == step.data() + step.size();
    return is_index && index < elements->size() ? (*elements)[index] : std::string_view{};
  }
  return fields_of_json(parent)[step];
}

// Calls `add` with each character that is not space between tokens.
template <class Add>
void for_each_json_character(std::string_view text, const Add& add) {
  bool is_in_string = false, is_escaped = false;
  for (const char c : text) {
    if (is_in_string || static_cast<unsigned char>(c) > ' ') add(c, is_in_string);
    if (c == '"' && !is_escaped) is_in_string = !is_in_string;
    is_escaped = c == '\\' && !is_escaped;
  }
}

}  // namespace

json_fields fields_of_json(std::string_view text) {
  json_fields out;
  const auto members = json_members(text, state_depth_max, SIZE_MAX);
  if (!members) return out;
  for (const auto& [name, value] : *members) {
    std::string key{name};
    if (name.find('\\') != name.npos) key = parse_json('"' + key + '"').value.as_string();
    out[key] = value;
  }
  return out;
}

std::string string_in(const json_fields& fields, std::string_view name) {
  const auto found = fields.find(name);
  if (found == fields.end() || !found->second.starts_with('"')) return "";
  return std::string{parse_json(found->second).value.as_string()};
}

void state_differences::compare(const std::string& path, std::string_view stored, std::string_view wanted) {
  if (stored == wanted) return;
  const auto both_start_with = [&](char c) { return stored.starts_with(c) && wanted.starts_with(c); };
  const auto parent = path.empty() ? "" : path + '.';
  if (both_start_with('{')) {
    auto before = fields_of_json(stored), after = fields_of_json(wanted);
    for (const auto& field : before) after.try_emplace(field.first);
    for (const auto& [name, value] : after) compare(parent + name, before[name], value);
  } else if (both_start_with('[')) {
    auto before = json_elements(stored, state_depth_max).value();
    auto after = json_elements(wanted, state_depth_max).value();
    before.resize(std::max(before.size(), after.size()));
    after.resize(before.size());
    for (std::size_t at = 0; at < before.size(); ++at)
      compare(parent + std::to_string(at), before[at], after[at]);
  } else if (!both_start_with('"') || parse_json(stored).value != parse_json(wanted).value) {
    constexpr std::size_t path_size_max = 200;
    if (++count_ > shown_max_) return;
    const std::string where{path.empty() ? "(state)" : cut_between_characters(path, path_size_max)};
    shown_ +=
        one_line("  " + where + ": " + shown_value(stored, wanted) + " -> " + shown_value(wanted, stored));
    shown_ += '\n';
  }
}

std::string state_differences::text() const {
  return count_ <= shown_max_ ? shown_
                              : shown_ + "  and " + counted(count_ - shown_max_, "more field") + '\n';
}

result<std::string> with_assignment(std::string_view state, std::string_view assignment) {
  const auto equals = assignment.find('=');
  const auto fault = [&](const std::string& why) {
    return refused("--set " + in_quotes(assignment) + ' ' + why);
  };
  if (equals == assignment.npos || equals == 0) return fault("is not PATH=JSON, such as lines.0.count=2");
  const auto value = assignment.substr(equals + 1);
  if (!is_valid_json(value, state_depth_max))
    return fault(R"(has a value that is not JSON: a text needs quotes, as in --set 'name="Anna"')");
  const auto steps = steps_of_path(assignment.substr(0, equals));
  std::string out{state};
  auto found = state;
  for (const auto& step : steps) {
    const auto child = child_of_json(found, step);
    if (child.empty() && (&step != &steps.back() || !found.starts_with('{')))
      return fault("names " + in_quotes(step) + ", which the state lacks");
    if (child.empty()) {
      const auto end = static_cast<std::size_t>(found.data() - state.data()) + found.size() - 1;
      return out.insert(end, (fields_of_json(found).empty() ? "" : ",") +
                                 json_text(boost::json::value(json_of_text(step))) + ':' +
                                 compact_json(value));
    }
    found = child;
  }
  return out.replace(static_cast<std::size_t>(found.data() - state.data()), found.size(),
                     compact_json(value));
}

std::string indented_json(std::string_view text) {
  std::string out;
  std::size_t depth = 0;
  bool has_opened = false;
  for_each_json_character(text, [&](char c, bool is_in_string) {
    const bool closes = !is_in_string && (c == '}' || c == ']');
    if (closes) --depth;
    if (closes != has_opened) out += '\n' + std::string(2 * depth, ' ');
    out += c;
    has_opened = !is_in_string && (c == '{' || c == '[');
    if (has_opened) ++depth;
    if (!is_in_string && c == ',') out += '\n' + std::string(2 * depth, ' ');
    if (!is_in_string && c == ':') out += ' ';
  });
  return out + '\n';
}

std::string compact_json(std::string_view text) {
  std::string out;
  for_each_json_character(text, [&out](char c, bool) { out += c; });
  return out;
}

}  // namespace posthorn
