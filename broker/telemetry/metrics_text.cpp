#include "broker/telemetry/metrics_text.hpp"

#include "base/readable_text.hpp"

#include <caf/telemetry/counter.hpp>
#include <caf/telemetry/gauge.hpp>
#include <caf/telemetry/histogram.hpp>
#include <caf/telemetry/metric.hpp>
#include <caf/telemetry/metric_family.hpp>
#include <caf/telemetry/metric_registry.hpp>

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>

namespace posthorn {

namespace {

using caf::telemetry::metric;
using caf::telemetry::metric_family;

std::string number(std::int64_t value) { return std::to_string(value); }
std::string number(double value) {
  if (std::isnan(value)) return "NaN";
  if (std::isinf(value)) return value > 0 ? "+Inf" : "-Inf";
  std::array<char, 40> buffer{};
  return {buffer.data(), std::to_chars(buffer.data(), buffer.data() + buffer.size(), value).ptr};
}

// "posthorn", "store-commit-duration" and "seconds" make posthorn_store_commit_duration_seconds.
std::string name_of(const metric_family& family) {
  std::string out = family.prefix() + '_' + family.name();
  if (family.unit() != "1") out += '_' + family.unit();
  if (family.is_sum()) out += "_total";
  std::replace_if(
      out.begin(), out.end(), [](char c) { return c == '-' || c == '.'; }, '_');
  return out;
}

void append_label(std::string& to, std::string_view name, std::string_view value) {
  to += to.empty() ? "{" : ",";
  to += name;
  to += "=\"" + label_text(value) + '"';
}

std::string labels_of(const metric& one, std::string_view upper_bound = {}) {
  std::string out;
  for (const auto& each : one.labels()) {
    const auto name = each.name(), value = each.value();
    append_label(out, {name.data(), name.size()}, {value.data(), value.size()});
  }
  if (!upper_bound.empty()) append_label(out, "le", upper_bound);
  return out.empty() ? out : out + '}';
}

// The registry calls it with each metric, family by family.
class walker {
public:
  walker(metrics_text& to, std::string& text) : to_{to}, text_{text} {}

  template <class Value>
  void operator()(const metric_family* family, const metric* one,
                  const caf::telemetry::counter<Value>* counter) {
    begin(*family, "counter");
    add("", labels_of(*one), number(counter->value()));
  }
  template <class Value>
  void operator()(const metric_family* family, const metric* one, const Value* gauge) {
    begin(*family, "gauge");
    add("", labels_of(*one), number(gauge->value()));
  }
  template <class Value>
  void operator()(const metric_family* family, const metric* one,
                  const caf::telemetry::histogram<Value>* histogram) {
    begin(*family, "histogram");
    const auto buckets = histogram->buckets();
    std::int64_t count = 0;
    for (std::size_t i = 0; i < buckets.size(); ++i) {
      count += buckets[i].count.value();
      // The last one takes all. The others' bounds are written as they always were: another spelling is another series.
      const auto bound =
          i + 1 == buckets.size() ? std::string{"+Inf"} : std::to_string(buckets[i].upper_bound);
      add("_bucket", labels_of(*one, bound), number(count));
    }
    add("_sum", labels_of(*one), number(histogram->sum()));
    add("_count", labels_of(*one), number(count));
  }

private:
  void begin(const metric_family& family, std::string_view type) {
    if (&family == current_) return;
    current_ = &family;
    name_ = name_of(family);
    to_.begin(name_, type, family.helptext());
  }
  void add(std::string_view suffix, const std::string& labels, const std::string& value) {
    text_ += name_;
    text_ += suffix;
    text_ += labels + ' ' + value + '\n';
  }

  metrics_text& to_;
  std::string& text_;
  const metric_family* current_ = nullptr;
  std::string name_;
};

}  // namespace

void metrics_text::begin(std::string_view family, std::string_view type, std::string_view help) {
  family_ = family;
  text_ += "# HELP " + family_ + ' ';
  for (const char c : help) {
    if (c == '\n' || c == '\\') text_ += '\\';
    text_ += c == '\n' ? 'n' : c;
  }
  text_ += "\n# TYPE " + family_ + ' ';
  text_ += type;
  text_ += '\n';
}

void metrics_text::durations(std::string_view name, std::string_view help, const duration_counts& counts) {
  const auto seconds = [](std::int64_t nanoseconds) {
    return number(static_cast<double>(nanoseconds) / 1e9);
  };
  begin(name, "histogram", help);
  std::uint64_t sum = 0;
  for (std::size_t i = 0; i < duration_counts::bounds.size(); ++i) {
    sum += counts.count(i);
    add_part("_bucket", sum, {{"le", seconds(duration_counts::bounds[i])}});
  }
  sum += counts.count(duration_counts::bounds.size());
  add_part("_bucket", sum, {{"le", "+Inf"}});
  text_ += family_ + "_sum " + seconds(counts.sum()) + '\n';
  add_part("_count", sum, {});
}

void metrics_text::add(std::uint64_t value, std::initializer_list<label> labels) {
  add_part({}, value, labels);
}

void metrics_text::add_part(std::string_view suffix, std::uint64_t value,
                            std::initializer_list<label> labels) {
  add_name(suffix, labels);
  text_ += std::to_string(value);
  text_ += '\n';
}

void metrics_text::add_fraction(double value, std::initializer_list<label> labels) {
  add_name({}, labels);
  text_ += number(value) + '\n';
}

void metrics_text::add_name(std::string_view suffix, std::initializer_list<label> labels) {
  text_ += family_;
  text_ += suffix;
  const auto before = text_.size();
  for (const auto& [name, its] : labels) {
    text_ += text_.size() == before ? '{' : ',';
    text_ += name;
    text_ += "=\"";
    text_ += label_text(its);
    text_ += '"';
  }
  text_ += text_.size() == before ? " " : "} ";
}

void metrics_text::gauge(std::string_view name, std::string_view help, std::uint64_t value) {
  begin(name, "gauge", help);
  add(value);
}

void metrics_text::ratio(std::string_view name, std::string_view help, double value) {
  begin(name, "gauge", help);
  text_ += family_ + ' ' + number(value) + '\n';
}

void metrics_text::add_all(const caf::telemetry::metric_registry& registry) {
  walker each{*this, text_};
  registry.collect(each);
}

}  // namespace posthorn
