// Streams with the times of their messages: how old they are, how far behind their readers, and what came since when.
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
    std::uint64_t offset = 0;   // it gets this message next
    std::uint64_t lag = 0;      // messages
    std::int64_t lag_time = 0;  // its next message has waited so long
  };

  std::uint64_t first_offset = 0, next_offset = 0, size = 0, segments = 0, reader_count = 0;
  std::int64_t age = 0;  // the oldest message is so old
  double publish_rate = 0;
  std::vector<reader> readers;  // the one furthest behind comes first
};

struct stream_entry {
  std::uint64_t offset = 0;
  std::int64_t came_at = 0;
  envelope_ptr message;
};

class stream_view {
public:
  virtual ~stream_view() = default;

  // Nothing: the queue is no stream. The other two are asked of streams only.
  [[nodiscard]] virtual std::optional<stream_report> describe(const queue_definition& queue,
                                                              std::size_t readers_max) const = 0;
  // Gives the offset of the first message that came at this date or later; the next offset if none did.
  [[nodiscard]] virtual result<std::uint64_t> offset_at(const queue_definition& stream,
                                                        std::int64_t date) const = 0;
  [[nodiscard]] virtual result<std::vector<stream_entry>> read(const queue_definition& stream,
                                                               std::uint64_t offset,
                                                               std::size_t count_max) const = 0;
};

}  // namespace posthorn::http
