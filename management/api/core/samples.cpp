#include "management/api/core/samples.hpp"

#include "net/http/query.hpp"

#include <boost/json/array.hpp>

#include <algorithm>
#include <cmath>
#include <iterator>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

constexpr std::string_view details = "_details";
constexpr std::array<std::string_view, 4> group_names = {"msg_rates", "lengths", "data_rates", "node_stats"};

// A number that is shown with its rate.
struct shown_number {
  sampled_group group;
  std::int64_t value;
  json::object* details;
};

sampled_group group_of(std::string_view name, bool is_of_messages) {
  if (is_of_messages) return sampled_group::messages;
  if (name.starts_with("messages")) return sampled_group::lengths;
  return name.ends_with("_oct") ? sampled_group::data : sampled_group::node;
}

// All of an object, in the order in which it has them.
void find_numbers(json::object& in, bool is_of_messages, std::vector<shown_number>& out) {
  for (auto& [key, value] : in) {
    if (!value.is_object()) continue;
    const std::string_view name{key};
    if (name == "message_stats" || name == "queue_totals" || name == "churn_rates") {
      find_numbers(value.get_object(), name != "queue_totals", out);
    } else if (name.ends_with(details)) {
      const auto of = name.substr(0, name.size() - details.size());
      const auto* number = in.if_contains(of);
      if (number != nullptr && number->is_number())
        out.push_back({group_of(of, is_of_messages), number->to_number<std::int64_t>(), &value.get_object()});
    }
  }
}

double on_line(std::int64_t t0, std::int64_t v0, std::int64_t t1, std::int64_t v1, std::int64_t at) {
  if (t1 == t0) return static_cast<double>(v1);
  return static_cast<double>(v0) +
         static_cast<double>(v1 - v0) * static_cast<double>(at - t0) / static_cast<double>(t1 - t0);
}

std::string text_of_field(const json::object& of, std::string_view name) {
  const auto* found = of.if_contains(name);
  return found != nullptr && found->is_string() ? std::string{found->get_string()} : std::string{};
}

}  // namespace

result<std::optional<sample_ranges>> ranges_of(std::string_view query) {
  if (query.find("_age=") == std::string_view::npos) return std::optional<sample_ranges>{};
  const auto parameters = parse_query(query);
  if (!parameters) return parameters.error();
  sample_ranges out;
  bool has_some = false;
  for (std::size_t i = 0; i < group_names.size(); ++i) {
    sample_range wanted;
    for (const auto& [name, value] : *parameters) {
      const bool is_age = name == std::string{group_names[i]} + "_age";
      if (!is_age && name != std::string{group_names[i]} + "_incr") continue;
      constexpr std::size_t seconds_max = 1'000'000'000;
      const auto number = whole_number(name, value, 1, seconds_max);
      if (!number) return number.error();
      (is_age ? wanted.age : wanted.step) = static_cast<std::int64_t>(*number);
    }
    if (wanted.age == 0 || wanted.step == 0) continue;
    if (wanted.age / wanted.step >= static_cast<std::int64_t>(sample_book::samples_max)) {
      return refused(std::string{group_names[i]} + "_age has too many steps of " +
                     std::string{group_names[i]} + "_incr: there are at most " +
                     std::to_string(sample_book::samples_max) + " samples");
    }
    out[i] = wanted;
    has_some = true;
  }
  return has_some ? std::optional{out} : std::optional<sample_ranges>{};
}

// Gives all that is known, with what was just noted as the last.
std::vector<sample_book::point> sample_book::note(const std::string& name, point last) {
  const std::lock_guard guard{mutex_};
  const auto found = by_name_.find(name);
  if (found == by_name_.end()) {
    if (objects_.size() == objects_max) {
      by_name_.erase(objects_.back().name);
      objects_.pop_back();
    }
    objects_.push_front({name, {}});
    by_name_.emplace(objects_.front().name, objects_.begin());
  } else {
    objects_.splice(objects_.begin(), objects_, found->second);
  }
  auto& points = objects_.front().points;
  const bool is_another = !points.empty() && (points.back().numbers.size() != last.numbers.size() ||
                                              points.back().at > last.at);  // or the clock was set
  if (is_another) points.clear();
  // Those who ask twice a second need no more moments than others.
  constexpr std::int64_t closest = 1000;
  if (points.size() > 1 && last.at - points[points.size() - 2].at < closest) points.pop_back();
  points.push_back(std::move(last));
  if (points.size() > points_max) {
    // The older half keeps every second moment.
    std::vector<point> kept;
    for (std::size_t i = 0; i < points.size(); ++i) {
      if (i >= points.size() / 2 || i % 2 == 0) kept.push_back(std::move(points[i]));
    }
    points = std::move(kept);
  }
  return points;
}

void sample_book::clear() {
  const std::lock_guard guard{mutex_};
  by_name_.clear();
  objects_.clear();
}

void sample_book::add_samples(json::object& shown, const std::string& name, const sample_ranges& wanted,
                              std::int64_t now) {
  std::vector<shown_number> numbers;
  find_numbers(shown, false, numbers);
  point last{now, {}};
  for (const auto& each : numbers) last.numbers.push_back(each.value);
  const auto points = note(name, std::move(last));
  for (std::size_t i = 0; i < numbers.size(); ++i) {
    const auto& range = wanted[static_cast<std::size_t>(numbers[i].group)];
    if (!range) continue;
    json::array samples;
    double sum = 0, oldest = 0;
    auto until = std::prev(points.end());
    for (std::int64_t back = 0; back <= range->age; back += range->step) {
      const auto at = now - back * 1000;
      while (until != points.begin() && std::prev(until)->at > at) --until;
      const auto before = until == points.begin() ? until : std::prev(until);
      if (at < before->at) break;  // nobody knows
      oldest = on_line(before->at, before->numbers[i], until->at, until->numbers[i], at);
      sum += oldest;
      samples.push_back({{"sample", std::llround(oldest)}, {"timestamp", at}});
    }
    auto& to = *numbers[i].details;
    const auto count = static_cast<double>(samples.size());
    if (samples.size() > 1) {
      to["avg_rate"] = (static_cast<double>(numbers[i].value) - oldest) /
                       static_cast<double>((static_cast<std::int64_t>(samples.size()) - 1) * range->step);
    } else {
      to["avg_rate"] = to["rate"];  // the first question: as far as it is known
    }
    to["avg"] = sum / count;
    to["samples"] = std::move(samples);
  }
}

void sample_book::add_samples(json::value& shown, std::string_view what, const sample_ranges& wanted,
                              std::int64_t now) {
  if (auto* list = shown.if_array()) {
    for (auto& each : *list) add_samples(each, what, wanted, now);
  } else if (auto* one = shown.if_object()) {
    if (auto* items = one->if_contains("items"); items != nullptr && items->is_array())
      return add_samples(*items, what, wanted, now);
    const auto name =
        std::string{what} + '\0' + text_of_field(*one, "vhost") + '\0' + text_of_field(*one, "name");
    add_samples(*one, name, wanted, now);
  }
}

}  // namespace posthorn::http
