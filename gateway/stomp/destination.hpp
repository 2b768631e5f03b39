// Translates between STOMP destinations and exchanges with routing keys [stomp 11].
//
// Threads   pure functions.
#pragma once

#include "gateway/stomp/frame.hpp"
#include "gateway/stomp/settings.hpp"

namespace posthorn::stomp {

inline constexpr std::string_view temp_queue_prefix = "/temp-queue/";

struct destination {
  enum class kind : std::uint8_t {
    queue,           // /queue/NAME or a bare name, declared on first use
    existing_queue,  // /amq/queue/NAME and /reply-queue/NAME
    temp_queue,      // /temp-queue/NAME, a name that is private to the connection
    topic,           // /topic/KEY
    exchange,        // /exchange/NAME/KEY
  };

  kind what = kind::queue;
  std::string exchange;  // empty for queues
  std::string key;       // the routing key, which for a queue is its name

  [[nodiscard]] bool is_queue() const noexcept { return what != kind::topic && what != kind::exchange; }
  friend bool operator==(const destination&, const destination&) = default;
};

// Reads the header `destination`. In ActiveMQ's dialect, other headers decide the kind of a bare name.
[[nodiscard]] result<destination> parse_destination(const header_list& headers, const settings& config);

// The destination that leads to this exchange and routing key.
[[nodiscard]] std::string destination_text(std::string_view exchange, std::string_view key,
                                           const settings& config);

// The destination to which a receiver sends its reply, given the property reply-to.
[[nodiscard]] std::string reply_destination(std::string_view reply_to);

}  // namespace posthorn::stomp
