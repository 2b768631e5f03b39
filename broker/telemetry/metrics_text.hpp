// Metrics in the text format of Prometheus, version 0.0.4: one family after the other, each with its help and its type first.
//
// No sample has a time stamp. It would switch off that a series ends when its node does, and would be refused when the
// clocks of node and server differ.
//
// Threads   a plain value.
#pragma once

#include "base/duration_counts.hpp"

#include <cstdint>
#include <initializer_list>
#include <string>
#include <string_view>
#include <utility>

namespace caf::telemetry {
class metric_registry;
}  // namespace caf::telemetry

namespace posthorn {

class metrics_text {
public:
  // A label is a name and a value. The value may have any octets.
  using label = std::pair<std::string_view, std::string_view>;

  // Begins a family of metrics, to which all that follows belongs until the next one. `type` is counter, gauge or histogram;
  // the name of a counter ends in _total.
  void begin(std::string_view family, std::string_view type, std::string_view help);
  // Adds a value to the family that was begun.
  void add(std::uint64_t value, std::initializer_list<label> labels = {});
  void add_fraction(double value, std::initializer_list<label> labels);

  // Adds a part of a histogram: "_bucket", "_sum", "_count".
  void add_part(std::string_view suffix, std::uint64_t value, std::initializer_list<label> labels);

  // A histogram in seconds.
  void durations(std::string_view name, std::string_view help, const duration_counts& counts);

  // Both, for a gauge that has no labels.
  void gauge(std::string_view name, std::string_view help, std::uint64_t value);

  // A gauge from 0 to 1.
  void ratio(std::string_view name, std::string_view help, double value);

  // All that CAF's registry has, the runtime's own metrics among it.
  void add_all(const caf::telemetry::metric_registry& registry);

  [[nodiscard]] const std::string& text() const noexcept { return text_; }

private:
  void add_name(std::string_view suffix, std::initializer_list<label> labels);

  std::string text_, family_;
};

}  // namespace posthorn
