// Streams and the times of their messages: their age, the lag of their readers, and the messages since a
// date.
//
// Time      milliseconds; dates count from 1970 by the wall clock.
// Threads   plain values; the interface is called on the HTTP server's threads, and waits for no actor.
#pragma once

#include "base/result.hpp"
#include "mailbox/message/envelope.hpp"
#include "mailbox/routing/topology.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

namespace posthorn::http {

struct stream_report {
  struct reader {
    std::uint64_t consumer = 0;
    std::uint64_t offset = 0;   // the next message that it receives
    std::uint64_t lag = 0;      // messages
    std::int64_t lag_time = 0;  // the age of its next message
  };

  std::uint64_t first_offset = 0, next_offset = 0, size = 0, segments = 0, reader_count = 0;
  std::int64_t age = 0;  // the age of the oldest message
  double publish_rate = 0;
  std::vector<reader> readers;  // the one furthest behind comes first
  bool is_partition = false;    // The report of a Kafka partition has no ages.
};

struct stream_entry {
  std::uint64_t offset = 0;
  std::int64_t came_at = 0;
  envelope_ptr message;
};

class stream_view {
public:
  virtual ~stream_view() = default;

  // Returns nullopt if the queue is not a stream. The other two functions require a stream. For a
  // Kafka partition they block, and must run in a background job.
  [[nodiscard]] virtual std::optional<stream_report> describe(const queue_definition& queue,
                                                              std::size_t readers_max) const = 0;
  // Returns the offset of the first message that arrived at or after `date`, or the next offset if there is
  // none.
  [[nodiscard]] virtual result<std::uint64_t> offset_at(const queue_definition& stream,
                                                        std::int64_t date) const = 0;
  [[nodiscard]] virtual result<std::vector<stream_entry>> read(const queue_definition& stream,
                                                               std::uint64_t offset,
                                                               std::size_t count_max) const = 0;
};

}  // namespace posthorn::http
