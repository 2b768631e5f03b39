#include "management/api/core/route.hpp"

#include <algorithm>

namespace posthorn::http {
namespace {

std::string_view take_segment(std::string_view& pattern) {
  pattern.remove_prefix(1);  // the slash
  const auto segment = pattern.substr(0, pattern.find('/'));
  pattern.remove_prefix(segment.size());
  return segment;
}

bool fits(std::string_view pattern, std::span<const std::string> path, path_values& values) {
  values.clear();
  for (const auto& given : path) {
    if (pattern.empty()) return false;
    auto segment = take_segment(pattern);
    if (segment == "**") return true;
    if (!segment.starts_with('{')) {
      if (segment != given) return false;
      continue;
    }
    segment = segment.substr(1, segment.size() - 2);
    if (segment.ends_with('+')) {
      if (given.empty()) return false;
      segment.remove_suffix(1);
    }
    values.emplace_back(segment, given);
  }
  return pattern.empty();
}

// A path that no line fits is for the users of its neighbours: /api/users/a/b for those of /api/users.
who_may who_of_neighbours(std::span<const route> table, std::span<const std::string> path) {
  if (path.empty() || path[0] != "api") return who_may::anybody;
  const auto neighbour = std::find_if(table.begin(), table.end(), [&](const route& line) {
    auto pattern = line.pattern;
    return path.size() > 1 && take_segment(pattern) == path[0] && !pattern.empty() &&
           take_segment(pattern) == path[1];
  });
  return neighbour == table.end() ? who_may::operators : neighbour->who;
}

}  // namespace

route_match find_route(std::span<const route> table, std::string_view method,
                       std::span<const std::string> path) {
  route_match out;
  path_values values;
  values.reserve(path.size());
  for (const auto& line : table) {
    if (!fits(line.pattern, path, values)) continue;
    const bool is_read = line.method == "GET";
    if (line.method == method || line.method == "*" || (is_read && method == "HEAD")) {
      return {&line, {}, line.who, std::move(values)};
    }
    const bool is_first = out.allowed.empty();
    if (is_first) {
      out.who = line.who;
      out.values = values;
    }
    out.allowed += (is_first ? "" : ", ") + std::string{line.method} + (is_read ? ", HEAD" : "");
  }
  if (out.allowed.empty()) out.who = who_of_neighbours(table, path);
  return out;
}

}  // namespace posthorn::http
