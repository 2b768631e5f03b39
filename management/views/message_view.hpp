// Messages and the states of durable actors, as the management API shows them to people. Looking changes nothing.
//
// Threads   plain values; the interface is called on the HTTP server's threads, several at a time.
#pragma once

#include "base/result.hpp"
#include "mailbox/message/envelope.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::http {

struct message_summary {
  std::uint64_t place = 0;  // in its queue; it only grows
  std::string exchange, routing_key, type, content_type, message_id;
  std::uint64_t size = 0;  // bytes of the body
  // The body is here as far as it is shown: octets, or JSON made of a Cap'n Proto message that the program knows.
  std::string body;
  bool is_printed = false;  // the latter
  bool is_cut = false;      // the body is longer than what stands here
  // A dead letter says why it died, in a word and in words, and which queue or actor gave it up.
  std::string death_reason, death_text, death_queue;
  std::string cause;       // a number that all deaths share whose words differ only in digits and quotations
  std::string properties;  // encoded as in AMQP, without blind copies
  std::string state = "ready";  // or "held", "delayed", "dead"
  std::uint64_t holder = 0;     // the id of the consumer that holds it
  std::uint64_t move = 0;       // the id of the move that sent it last
  std::uint16_t failures = 0;   // deliveries that failed here
  bool redelivered = false;
  // The age is in milliseconds. A message from before the node's start counts from that start.
  std::optional<std::int64_t> age;
};

// A search has come upon these so far.
struct found_messages {
  std::vector<message_summary> messages;
  std::uint64_t read = 0;               // messages that were looked at
  std::optional<std::uint64_t> next{};  // the place from which it goes on; nothing: it has seen all
  envelope_ptr single{};                // the message itself, if one place was asked for
};

struct actor_state_summary {
  std::string name;  // "order/7"
  bool is_awake = false;
  std::uint64_t turns = 0;  // that were carried out
  std::uint64_t schema_version = 0;
  std::uint64_t size = 0;  // bytes of the state
  std::string state;       // JSON; empty: this program cannot read it
};

class repair_view;

// `unreachable`: there is no such thing.
class message_view {
public:
  virtual ~message_view() = default;

  // Those of a queue or a durable actor that are on disk, from this place on, in order.
  [[nodiscard]] virtual result<std::vector<message_summary>> list_messages(const std::string& vhost,
                                                                           const std::string& queue,
                                                                           std::uint64_t from,
                                                                           std::size_t count_max) const = 0;
  // Everything that has to ask the mailbox itself is reached through this.
  [[nodiscard]] virtual repair_view& repairs() = 0;
  // Durable actors whose names begin so, awake or not, in order and behind `after`.
  [[nodiscard]] virtual result<std::vector<std::string>> find_actors(std::string_view prefix,
                                                                     std::string_view after,
                                                                     std::size_t count_max) const = 0;
  [[nodiscard]] virtual result<actor_state_summary> show_state(std::string_view actor) const = 0;
};

}  // namespace posthorn::http
