// Time series, as RabbitMQ's management API returns them when a request has an `age` and an `incr`:
//
//   msg_rates_age=60&msg_rates_incr=5      message_stats
//   lengths_age, lengths_incr              messages, messages_ready, messages_unacknowledged
//   data_rates_age, data_rates_incr        bytes of connections
//   node_stats_age, node_stats_incr        everything else
//
// Each `…_details` next to a number then contains `samples` (newest first), `avg` and `avg_rate`. The node
// records no history in advance: samples are interpolated linearly between the values that the same objects
// had at earlier requests. So monitoring that polls every few minutes gets the average since its last poll.
//
// Limits    the `objects_max` most recently requested objects, with `points_max` points each.
// Threads   any.
#pragma once

#include "base/result.hpp"

#include <boost/json/object.hpp>
#include <boost/json/value.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <list>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace posthorn::http {

// The requested samples: one every `step` seconds, going back `age` seconds.
struct sample_range {
  std::int64_t age = 0, step = 0;
};

enum class sampled_group : std::uint8_t { messages, lengths, data, node };
// Indexed by `sampled_group`; nullopt if no samples of that group are requested.
using sample_ranges = std::array<std::optional<sample_range>, 4>;

// Returns nullopt if the query requests no samples. Fails with `refused` if the request is invalid.
[[nodiscard]] result<std::optional<sample_ranges>> ranges_of(std::string_view query);

class sample_book {
public:
  static constexpr std::size_t objects_max = 500, points_max = 64, samples_max = 500;

  // Records the numbers of an object, or of each object in a list, and adds their samples to it. `what` is
  // the kind of object, such as "queues". `now` is in milliseconds since 1970.
  void add_samples(boost::json::value& shown, std::string_view what, const sample_ranges& wanted,
                   std::int64_t now);

  // Forgets all recorded objects.
  void clear();

private:
  struct point {
    std::int64_t at = 0;
    std::vector<std::int64_t> numbers;
  };
  struct known_object {
    std::string name;
    std::vector<point> points;  // the oldest first
  };

  void add_samples(boost::json::object& shown, const std::string& name, const sample_ranges& wanted,
                   std::int64_t now);
  std::vector<point> note(const std::string& name, point last);

  std::mutex mutex_;                 // guards the two below
  std::list<known_object> objects_;  // most recently requested first
  std::unordered_map<std::string_view, std::list<known_object>::iterator> by_name_;
};

}  // namespace posthorn::http
