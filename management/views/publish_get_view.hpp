// Publishing and getting individual messages through the management API.
//
// Threads   called on the HTTP server's threads, several at a time; answers come on any.
#pragma once

#include "mailbox/message/properties.hpp"
#include "mailbox/message/refusal.hpp"

#include <boost/json/object.hpp>

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <variant>
#include <vector>

namespace posthorn {
class identity;
}

namespace posthorn::http {

struct publish_order {
  std::string vhost, user, exchange, routing_key;
  basic_properties properties;
  std::string body;
  bool is_authorized = false;                  // The caller has checked the user's permissions.
  std::shared_ptr<const identity> external{};  // null for a local user
  bool is_admitted = false;  // The user may write to the actor's name, and the key is already private.
  std::chrono::milliseconds deadline{
      0};                   // An actor drops the call unless it begins within this time. 0: none.
  std::string user_text{};  // See mailbox/message/calling_user.hpp.
};

struct fetch_order {
  // The action taken on the messages after they are fetched.
  enum class fate : std::uint8_t {
    returned,         // requeued at their old positions
    taken,            // removed
    returned_failed,  // requeued, and counted as failed deliveries
    rejected,         // removed and dead-lettered
  };
  std::string vhost, user, queue;
  std::uint64_t count_max = 1;
  fate then = fate::returned;
  std::shared_ptr<const identity> external{};  // null for a local user
};

struct fetched_message {
  std::string exchange, routing_key;
  bool redelivered = false;
  std::uint64_t remaining = 0;  // messages that were ready after this one
  basic_properties properties;
  std::string body;
};

// The properties as RabbitMQ's management API shows them.
[[nodiscard]] boost::json::object properties_as_json(const basic_properties& properties);

class publish_get_view {
public:
  virtual ~publish_get_view() = default;

  // Replies when the message is as durable as it has to be. The reply is true if it was routed to a queue.
  virtual void publish(publish_order order, std::function<void(std::variant<bool, refusal>)> answer) = 0;
  // Replies when the messages' fate is durable. It may return fewer than requested: see `fetched_size_max`.
  virtual void fetch(fetch_order order,
                     std::function<void(std::variant<std::vector<fetched_message>, refusal>)> answer) = 0;

  // No further message is fetched once the fetched ones exceed this many bytes.
  static constexpr std::size_t fetched_size_max = std::size_t{16} << 20U;
};

}  // namespace posthorn::http
