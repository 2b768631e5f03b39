#include "management/api/core/health_steps.hpp"

#include "base/answer_field.hpp"
#include "net/http/query.hpp"

#include <boost/json/array.hpp>

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <map>
#include <string>

namespace posthorn::http {
namespace {

struct health_step {
  std::int64_t last_at = 0;
  std::map<std::string, double> sums{};  // `sync_us` is multiplied by the rate of syncs
};

double health_cell(const boost::json::array& column, std::size_t index) {
  return index < column.size() && column[index].is_number() ? column[index].to_number<double>() : 0;
}

// Adds the means of one node's samples from `begin` up to `end`.
void add_health_means(const boost::json::value& node, std::size_t begin, std::size_t end, health_step& to) {
  const auto& syncs = items_at(node, "syncs_per_s");
  for (const auto& column : node.get_object()) {
    const std::string name{column.key()};
    const auto& values = items_at(node, name);
    const bool is_weighted = name == "sync_us";
    double sum = 0;
    for (auto index = begin; index < end; ++index)
      sum += health_cell(values, index) * (is_weighted ? health_cell(syncs, index) : 1);
    to.sums[name] += sum / static_cast<double>(end - begin);
  }
}

// Returns the node's last step, or INT64_MAX if it has no samples.
std::int64_t add_health_steps(const boost::json::value& node, std::int64_t step_ms,
                              std::map<std::int64_t, health_step>& to) {
  const auto& times = items_at(node, "at");
  const auto time_at = [&times](std::size_t index) {
    return static_cast<std::int64_t>(std::clamp(health_cell(times, index), 0.0, 1e18));
  };
  std::int64_t step = INT64_MAX;
  for (std::size_t begin = 0, end = 0; begin < times.size(); begin = end) {
    step = time_at(begin) / step_ms;
    while (end < times.size() && time_at(end) / step_ms == step) ++end;
    to[step].last_at = std::max(to[step].last_at, time_at(end - 1));
    add_health_means(node, begin, end, to[step]);
  }
  return step;
}

}  // namespace

result<std::int64_t> health_step_in(std::string_view query) {
  const auto given = parameter_in(query, "step");
  if (!given) return std::int64_t{0};
  const auto step = whole_number("step", *given, 20'000, 86'400'000);
  if (!step) return step.error();
  return static_cast<std::int64_t>(*step);
}

boost::json::object health_in_steps(const std::vector<boost::json::value>& nodes, std::int64_t step_ms) {
  std::map<std::int64_t, health_step> steps;
  boost::json::object out{{"at", boost::json::array{}}};
  // Later steps would lack the nodes whose next sample is not due yet.
  std::int64_t complete_until = INT64_MAX;
  for (const auto& node : nodes) {
    if (!node.is_object()) continue;
    for (const auto& column : node.get_object()) out[column.key()].emplace_array();
    complete_until = std::min(complete_until, add_health_steps(node, step_ms, steps));
  }
  steps.erase(steps.upper_bound(complete_until), steps.end());
  for (auto& [number, step] : steps) {
    if (const auto syncs = step.sums["syncs_per_s"]; syncs > 0) step.sums["sync_us"] /= syncs;
    for (auto& column : out) {
      const auto mean = std::round(step.sums[std::string{column.key()}] * 1000) / 1000;
      column.value().get_array().push_back(column.key() == "at" ? boost::json::value(step.last_at)
                                                                : boost::json::value(mean));
    }
  }
  return out;
}

}  // namespace posthorn::http
