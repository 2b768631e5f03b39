#include "management/api/core/open_metrics.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdlib>
#include <set>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn::http {
namespace {

// Takes the text up to the next `end` away, and returns it.
std::string_view take_until(std::string_view& text, char end) {
  const auto out = text.substr(0, text.find(end));
  text.remove_prefix(std::min(out.size() + 1, text.size()));
  return out;
}

// Says how welcome a type is to the header Accept, from 0 to 1.
double weight_of(std::string_view type, std::string_view accepted) {
  double out = 0;
  while (!accepted.empty()) {
    const std::string one{take_until(accepted, ',')};
    if (one.find(type) == std::string::npos) continue;
    const auto weight = one.find("q=");
    out = std::max(out, weight == std::string::npos ? 1 : std::strtod(one.c_str() + weight + 2, nullptr));
  }
  return out;
}

struct metric_family_text {
  std::string_view name, help, type, samples;
};

std::vector<metric_family_text> families_in(std::string_view text) {
  constexpr std::string_view next = "\n# HELP ", mark = next.substr(1);
  std::vector<metric_family_text> out;
  while (text.starts_with(mark)) {
    auto one = text.substr(0, std::min(text.find(next), text.size() - 1) + 1);
    text.remove_prefix(one.size());
    one.remove_prefix(mark.size());
    const auto name = take_until(one, ' '), help = take_until(one, '\n'), type = take_until(one, '\n');
    out.push_back({name, help, type.substr(type.rfind(' ') + 1), one});
  }
  return out;
}

std::string as_open_metrics(std::string_view text) {
  constexpr std::string_view total = "_total";
  const auto families = families_in(text);
  std::set<std::string_view> names;
  for (const auto& each : families) names.insert(each.name);
  std::string out;
  out.reserve(text.size() + 1024);
  for (auto [name, help, type, samples] : families) {
    // The family of a counter is named without _total. Where a gauge has that name, the counter keeps its own and loses its type.
    if (type == "counter") {
      const auto stem = name.ends_with(total) ? name.substr(0, name.size() - total.size()) : name;
      if (names.contains(stem)) {
        type = "unknown";
      } else {
        name = stem;
      }
    }
    out.append("# HELP ").append(name) += ' ';
    for (const char c : help) (c == '"' ? out += '\\' : out) += c;
    out.append("\n# TYPE ").append(name).append(" ").append(type).append("\n").append(samples);
  }
  out += "# EOF\n";
  return out;
}

}  // namespace

response metrics_response(const request& asked, std::string text) {
  const auto weight = weight_of("application/openmetrics-text", asked.accept);
  if (weight > 0 && weight >= weight_of("text/plain", asked.accept))
    return {200, "application/openmetrics-text; version=1.0.0; charset=utf-8", as_open_metrics(text), {}};
  return {200, "text/plain; version=0.0.4; charset=utf-8", std::move(text), {}};
}

}  // namespace posthorn::http
