// One trace: its filter, the messages that it follows, and their trace events (*stations*).
//
// Memory    at most `messages_max` messages, and a ring of `stations_max` stations in which the newest replace the oldest.
// Threads   plain values; the owner of a buffer passes in the time.
#pragma once

#include "base/result.hpp"
#include "base/ring.hpp"
#include "mailbox/message/envelope.hpp"
#include "mailbox/routing/topic_patterns.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

// A message is followed if it meets every condition that is given.
struct trace_watch {
  static constexpr std::size_t messages_max = 1000;
  static constexpr std::chrono::seconds duration_max{600};

  std::string vhost = "/";
  std::optional<std::string> exchange{};
  std::optional<std::string> key{};     // a pattern as in a topic exchange
  std::optional<std::string> queue{};   // a queue, a durable actor, or "order/" for all actors of a kind
  std::optional<std::string> header{};  // "name", or "name=value"
  std::size_t count = messages_max;
  std::chrono::seconds duration = duration_max;
};

// Decides which messages match a watch. It is immutable, so many threads may use it at once.
class trace_filter {
public:
  explicit trace_filter(trace_watch watch);
  [[nodiscard]] bool fits(std::string_view vhost, const envelope& message,
                          std::span<const std::string_view> queues) const;

private:
  trace_watch watch_;
  topic_patterns key_;
};

enum class station_kind : std::uint8_t {
  published,
  routed,
  dropped,  // unroutable
  synced,
  delivered,
  turn,
  failed,  // its turn failed
  sent_on,
  acknowledged,
  returned,  // its consumer requeued it
  rejected,
  dead_lettered,
};
[[nodiscard]] std::string_view to_string(station_kind kind) noexcept;

// The messages of a trace are numbered from 1; 0 means none.
using trace_number = std::uint16_t;

struct trace_station {
  trace_number message = 0;
  station_kind kind = station_kind::published;
  std::chrono::microseconds at{0};  // since the trace began
  std::string where{};              // an exchange, a queue or a durable actor
  std::string detail{};
  trace_number sent = 0;  // the message that was sent on
};

struct traced_message {
  trace_number number = 0;
  trace_number cause = 0;  // the message whose turn sent this one
  std::string exchange, routing_key, message_id, traceparent;
  std::size_t body_size = 0;
  std::chrono::microseconds began{0};
  trace_station last;
};

// A trace as it was at one moment.
struct trace_report {
  //   watching --`count` messages matched--> following --stop, or `duration` has passed--> ended
  enum class phase : std::uint8_t { none, watching, following, ended };

  phase state = phase::none;
  trace_watch watch;
  std::int64_t started_at = 0;  // milliseconds since 1970
  std::uint64_t stations_lost = 0;
  std::vector<traced_message> messages;
  std::vector<trace_station> stations;  // only those that were asked for, the oldest first
};

// Selects the messages whose trace events a report includes.
struct wanted_stations {
  bool of_all = false;
  trace_number of_one = 0;
};

class trace_buffer {
public:
  static constexpr std::size_t stations_max = std::size_t{64} << 10;
  static constexpr std::size_t detail_size_max = 300;

  explicit trace_buffer(std::size_t count = trace_watch::messages_max) : wanted_{count} {}

  // Adds a message and returns its number, or 0 if the trace is full. A message with a cause does not count
  // toward the watch's `count`.
  trace_number enter(const envelope& message, trace_number cause, std::chrono::microseconds at);
  // Records a trace event for a message that was added with `enter`.
  void note(trace_station station);

  [[nodiscard]] bool wants_more() const noexcept {
    return wanted_ != 0 && messages_.size() < trace_watch::messages_max;
  }
  [[nodiscard]] const std::vector<traced_message>& messages() const noexcept { return messages_; }
  [[nodiscard]] std::vector<trace_station> stations(wanted_stations which) const;
  [[nodiscard]] std::uint64_t stations_lost() const noexcept { return lost_; }

private:
  std::size_t wanted_;
  std::vector<traced_message> messages_;
  ring<trace_station> stations_;
  std::uint64_t lost_ = 0;
};

}  // namespace posthorn
