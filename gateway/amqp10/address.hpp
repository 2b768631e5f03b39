// Translates between AMQP 1.0 addresses and exchanges with routing keys. docs/broker/amqp10.md has the table.
//
// Threads   pure functions.
#pragma once

#include "base/result.hpp"

#include <cstdint>
#include <string>
#include <string_view>

namespace posthorn::amqp10 {

inline constexpr std::string_view management_address = "/management";
inline constexpr std::string_view temporary_topic_prefix = "temp-topic://";
inline constexpr std::string_view topic_exchange = "amq.topic";

// The type that a client gives a bare name. The values are those of the annotation x-opt-jms-dest.
enum class node_type : std::uint8_t { queue = 0, topic = 1, temporary_queue = 2, temporary_topic = 3 };

struct node_address {
  enum class kind : std::uint8_t {
    queue,            // declared on first use
    existing_queue,   // or a durable actor, or a direct reply-to address
    exchange,         // only a target
    topic,            // any exchange, to which a receiver subscribes with `key`
    temporary_topic,  // exists as long as the exclusive queue named `key`
  };

  kind what = kind::queue;
  std::string exchange{};  // empty for queues
  std::string key{};       // the routing key, which for a queue is its name
  std::string topic{};     // If not empty, a receiver binds the queue to this topic.
  // A message that reaches no queue is accepted, because JMS reports `released` as a failure.
  bool accepts_unroutable = false;

  [[nodiscard]] bool is_queue() const noexcept { return exchange.empty(); }
  friend bool operator==(const node_address&, const node_address&) = default;
};

[[nodiscard]] result<node_address> parse_address(std::string_view text, node_type type = node_type::queue);

[[nodiscard]] std::string queue_address(std::string_view name);
// The default exchange yields the address of the queue `key`.
[[nodiscard]] std::string exchange_address(std::string_view exchange, std::string_view key);

// Quotes the beginning of a client's text for an error message.
[[nodiscard]] std::string quoted_excerpt(std::string_view text);

}  // namespace posthorn::amqp10
