// Messages that go in and out by the management API, one at a time.
//
// Threads   called on the HTTP server's threads, several at a time; answers come on any.
#pragma once

#include "mailbox/message/properties.hpp"
#include "mailbox/message/refusal.hpp"

#include <boost/json/object.hpp>

#include <cstdint>
#include <functional>
#include <string>
#include <variant>
#include <vector>

namespace posthorn::http {

struct publish_order {
  std::string vhost, user, exchange, routing_key;
  basic_properties properties;
  std::string body;
};

struct fetch_order {
  // The messages have this fate when they were seen.
  enum class fate : std::uint8_t {
    returned,         // they go back to where they stood
    taken,            // they are gone
    returned_failed,  // they go back, and count as failed
    rejected,         // they are gone, and become dead letters
  };
  std::string vhost, user, queue;
  std::uint64_t count_max = 1;
  fate then = fate::returned;
};

struct fetched_message {
  std::string exchange, routing_key;
  bool redelivered = false;
  std::uint64_t remaining = 0;  // messages that were ready behind it
  basic_properties properties;
  std::string body;
};

// The properties as RabbitMQ's management API shows them.
[[nodiscard]] boost::json::object properties_as_json(const basic_properties& properties);

class publish_get_view {
public:
  virtual ~publish_get_view() = default;

  // Answers when it is as safe as it has to be, with whether some queue has it.
  virtual void publish(publish_order order, std::function<void(std::variant<bool, refusal>)> answer) = 0;
  // Answers when what becomes of them is durable. There may be fewer than were asked for: `fetched_size_max`.
  virtual void fetch(fetch_order order,
                     std::function<void(std::variant<std::vector<fetched_message>, refusal>)> answer) = 0;

  // Bytes of messages, beyond which no further one is fetched.
  static constexpr std::size_t fetched_size_max = std::size_t{16} << 20U;
};

}  // namespace posthorn::http
