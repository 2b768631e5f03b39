#include "management/api/monitoring/history_parts.hpp"

#include <boost/json/array.hpp>

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

// Whole numbers are written without an exponent, and others with three decimals at most.
json::value history_number(std::optional<double> value) {
  if (!value) return nullptr;
  const auto rounded = std::round(*value * 1000) / 1000;
  if (rounded == std::floor(rounded) && std::abs(rounded) < 1e18) return static_cast<std::int64_t>(rounded);
  return rounded;
}

std::optional<double> history_number_in(const json::value* value) {
  if (value == nullptr || !value->is_number()) return std::nullopt;
  return value->to_number<double>();
}

bool is_metric_wanted(std::string_view name, std::string_view only) { return only.empty() || only == name; }

// Returns the time that was sampled of each interval, or nullopt if nothing is known about it.
std::vector<std::optional<double>> sampled_seconds_of(const load_recording& recorded, history_window window) {
  const auto length = resolution_of(window.range).ticks;
  std::vector<std::optional<double>> out;
  for (auto begin = window.first_tick(); std::ssize(out) < resolution_of(window.range).points;
       begin += length) {
    const auto first = std::max(begin, std::min(recorded.first_tick, recorded.series.since()));
    const auto end = std::min(begin + length, recorded.last_tick + 1);
    auto ticks = end - first;
    for (const auto gap : recorded.gaps)
      ticks -= std::max<std::int64_t>(0, std::min(end, gap.last + 1) - std::max(first, gap.first));
    out.emplace_back();
    if (ticks > 0 && end > recorded.series.since())
      out.back() = static_cast<double>(ticks * load_tick_ms) / 1000;
  }
  return out;
}

}  // namespace

json::object history_part(const load_recording& recorded, history_window window, std::string_view only) {
  const auto sampled_seconds = sampled_seconds_of(recorded, window);
  json::object out{
      {"first_tick", window.first_tick()}, {"stream", recorded.is_stream}, {"limited", recorded.is_limited}};
  const auto add = [&](std::string_view name, const std::vector<load_sample>& samples, auto value_of) {
    if (!is_metric_wanted(name, only)) return;
    auto& values = out[name].emplace_array();
    for (std::size_t index = 0; index < samples.size(); ++index) {
      const auto seconds = sampled_seconds[index];
      values.push_back(seconds ? history_number(value_of(samples[index], *seconds)) : json::value(nullptr));
    }
  };
  const auto samples = recorded.series.read(window.range, window.last_tick);
  add("in", samples,
      [](const load_sample& one, double seconds) { return static_cast<double>(one.in) / seconds; });
  add("out", samples,
      [](const load_sample& one, double seconds) { return static_cast<double>(one.out) / seconds; });
  add("depth", samples, [](const load_sample& one, double) { return static_cast<double>(one.depth); });
  if (recorded.cpu) {
    add("cpu_percent", recorded.cpu->read(window.range, window.last_tick),
        [](const load_sample& one, double seconds) { return static_cast<double>(one.in) / 10 / seconds; });
  }
  if (is_metric_wanted("p50_us", only) || is_metric_wanted("p99_us", only)) {
    // The counts of each interval, without the zeros at their end.
    auto& latency = out["latency"].emplace_array();
    for (const auto& one : samples) {
      const auto last =
          std::find_if(one.latency.rbegin(), one.latency.rend(), [](auto count) { return count != 0; });
      latency.push_back(json::array(one.latency.begin(), last.base()));
    }
  }
  return out;
}

merged_history::merged_history(history_window window, bool adds_depths)
    : window_{window},
      adds_depths_{adds_depths},
      in_(static_cast<std::size_t>(resolution_of(window.range).points)),
      out_(in_.size()),
      depth_(in_.size()),
      cpu_(in_.size()),
      latency_(in_.size()) {}

void merged_history::add(const json::object& part) {
  const auto first_tick = history_number_in(part.if_contains("first_tick"));
  if (!first_tick || *first_tick < 0 || *first_tick > UINT32_MAX) return;
  // The other node's clock may have been in another interval.
  const auto shift =
      (static_cast<std::int64_t>(*first_tick) - window_.first_tick()) / resolution_of(window_.range).ticks;
  const auto each = [&](std::string_view name, auto visit) {
    const auto* const values = part.if_contains(name);
    if (values == nullptr || !values->is_array()) return;
    auto index = shift;
    for (const auto& value : values->get_array()) {
      if (index >= 0 && index < std::ssize(in_)) visit(static_cast<std::size_t>(index), value);
      ++index;
    }
  };
  const auto merge = [&](std::string_view name, numbers& into, bool adds) {
    each(name, [&](std::size_t index, const json::value& value) {
      const auto known = into[index].value_or(0);
      if (const auto more = history_number_in(&value))
        into[index] = adds ? known + *more : std::max(known, *more);
    });
  };
  merge("in", in_, true);
  merge("out", out_, true);
  merge("depth", depth_, adds_depths_);
  merge("cpu_percent", cpu_, true);
  each("latency", [this](std::size_t index, const json::value& value) {
    const auto* const counts = value.if_array();
    for (std::size_t at = 0; counts != nullptr && at < std::min(counts->size(), latency_[index].size());
         ++at) {
      const auto count = std::clamp(history_number_in(&(*counts)[at]).value_or(0), 0.0, 1e9);
      latency_[index][at] += static_cast<std::uint64_t>(count);
    }
  });
  const auto is_set = [&part](std::string_view name) {
    const auto* const flag = part.if_contains(name);
    return flag != nullptr && flag->is_bool() && flag->get_bool();
  };
  is_stream_ = is_stream_ || is_set("stream");
  is_limited_ = is_limited_ || is_set("limited");
  has_cpu_ = has_cpu_ || part.contains("cpu_percent");
}

json::object merged_history::as_json(std::string_view only) const {
  json::object out{{"stream", is_stream_}, {"limited", is_limited_}};
  const auto add_numbers = [&](std::string_view name, const numbers& all) {
    if (!is_metric_wanted(name, only)) return;
    auto& values = out[name].emplace_array();
    for (const auto& one : all) values.push_back(history_number(one));
  };
  add_numbers("in", in_);
  add_numbers("out", out_);
  add_numbers("depth", depth_);
  if (has_cpu_) add_numbers("cpu_percent", cpu_);
  for (const auto& [name, share] : {std::pair{"p50_us", 0.5}, std::pair{"p99_us", 0.99}}) {
    numbers micros;
    for (const auto& counts : latency_) {
      const auto nanoseconds = percentile_of(counts, share);
      micros.push_back(nanoseconds ? std::optional{std::round(*nanoseconds / 1000)} : std::nullopt);
    }
    add_numbers(name, micros);
  }
  return out;
}

}  // namespace posthorn::http
