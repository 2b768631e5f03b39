// Counters with their rates, in RabbitMQ's format: {"ack": 12, "ack_details": {"rate": 0.4}}.
//
// Threads   plain values.
#pragma once

#include <boost/json/object.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

namespace posthorn::http {

struct rated_counter {
  std::int64_t value = 0;
  double rate = 0;  // per second, over the last seconds

  rated_counter& operator+=(const rated_counter& more) noexcept {
    value += more.value;
    rate += more.rate;
    return *this;
  }
  friend bool operator==(const rated_counter&, const rated_counter&) = default;
};

struct rated_counter_name {
  std::string_view value, details;
};

// The names of a queue's counters, in the order of its stats.
inline constexpr std::array<rated_counter_name, 8> queue_figure_names = {
    {{"publish", "publish_details"},
     {"deliver", "deliver_details"},
     {"deliver_no_ack", "deliver_no_ack_details"},
     {"get", "get_details"},
     {"get_no_ack", "get_no_ack_details"},
     {"get_empty", "get_empty_details"},
     {"ack", "ack_details"},
     {"redeliver", "redeliver_details"}}};
using queue_figures_shown = std::array<rated_counter, queue_figure_names.size()>;

void add_figure(boost::json::object& to, const rated_counter_name& name, const rated_counter& what);
// Also appends `deliver_get`, the sum of all deliveries and gets.
void add_figures(boost::json::object& to, std::span<const rated_counter_name> names,
                 std::span<const rated_counter> figures);

}  // namespace posthorn::http
