// Numbers over time, as RabbitMQ's management API shows them to whoever asks for an `age` and an `incr`:
//
//   msg_rates_age=60&msg_rates_incr=5      message_stats
//   lengths_age, lengths_incr              messages, messages_ready, messages_unacknowledged
//   data_rates_age, data_rates_incr        bytes of connections
//   node_stats_age, node_stats_incr        everything else
//
// Each `…_details` beside a number then has `samples`, the youngest first, `avg` and `avg_rate`. Nobody keeps numbers in case that
// someone asks: the samples come from what the same objects had when they were asked for before, and lie on the line between two
// such moments. So monitoring that asks every few minutes gets the average since its last question.
//
// Limits    `objects_max` objects, of which the last ones asked for stay, with `points_max` moments each.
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

// The samples that are wanted of some numbers: as far back as `age`, every `step`. In seconds.
struct sample_range {
  std::int64_t age = 0, step = 0;
};

enum class sampled_group : std::uint8_t { messages, lengths, data, node };
// By `sampled_group`; nothing: none of those are wanted.
using sample_ranges = std::array<std::optional<sample_range>, 4>;

// Nothing: the query asks for no samples. `refused`: for something that cannot be, and why.
[[nodiscard]] result<std::optional<sample_ranges>> ranges_of(std::string_view query);

class sample_book {
public:
  static constexpr std::size_t objects_max = 500, points_max = 64, samples_max = 500;

  // Notes the numbers of an object, or of each one in a list, and adds their samples. `what` says of which kind they are:
  // "queues". `now` is in milliseconds since 1970.
  void add_samples(boost::json::value& shown, std::string_view what, const sample_ranges& wanted,
                   std::int64_t now);

  // Forgets all that were asked for.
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
  std::list<known_object> objects_;  // the last ones asked for come first
  std::unordered_map<std::string_view, std::list<known_object>::iterator> by_name_;
};

}  // namespace posthorn::http
