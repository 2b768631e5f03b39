// Messages and the states of durable actors, as the management API shows them. Reading them changes nothing.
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
  std::uint64_t place = 0;  // the position in its queue; positions only grow
  std::string exchange, routing_key, type, content_type, message_id;
  std::string type_name;   // the name of the struct if `type` is a known id, and otherwise `type`
  std::uint64_t size = 0;  // bytes of the body
  // The shown part of the body: raw bytes, or JSON made from a Cap'n Proto message that the program knows.
  std::string body;
  bool is_printed = false;  // `body` is such JSON
  bool is_cut = false;      // `body` is truncated
  // For a dead letter: the reason as a keyword and as a description, and the queue or actor that
  // dead-lettered it.
  std::string death_reason, death_text, death_queue;
  // A number shared by all deaths whose descriptions differ only in digits and quoted text.
  std::string cause;
  std::string properties;       // encoded as in AMQP, without the BCC header
  std::string state = "ready";  // or "held", "delayed", "dead"
  std::uint64_t holder = 0;     // the id of the consumer that holds it
  std::uint64_t move = 0;       // the id of the move that sent it last
  std::uint16_t failures = 0;   // deliveries that failed here
  bool redelivered = false;
  // The age is in milliseconds. A message from before the node's start counts from that start.
  std::optional<std::int64_t> age;
};

// The results of a search so far.
struct found_messages {
  std::vector<message_summary> messages;
  std::uint64_t read = 0;               // the number of messages scanned
  std::optional<std::uint64_t> next{};  // the position at which to continue; nullopt at the end
  envelope_ptr single{};                // the message itself, if a single position was requested
};

struct actor_state_summary {
  std::string name;  // "order/7"
  bool is_awake = false;
  std::uint64_t turns = 0;  // completed turns
  std::uint64_t schema_version = 0;
  std::uint64_t size = 0;  // bytes of the state
  std::string state;       // JSON; empty if this program cannot decode it
};

class repair_view;

// The functions fail with `unreachable` if the queue or actor does not exist.
class message_view {
public:
  virtual ~message_view() = default;

  // Returns the messages of a queue or a durable actor that are on disk, in order, starting at position
  // `from`.
  [[nodiscard]] virtual result<std::vector<message_summary>> list_messages(const std::string& vhost,
                                                                           const std::string& queue,
                                                                           std::uint64_t from,
                                                                           std::size_t count_max) const = 0;
  // Returns the interface for all operations that have to ask the mailbox itself.
  [[nodiscard]] virtual repair_view& repairs() = 0;
  // Returns the names of durable actors, awake or not, that start with `prefix` and sort after `after`, in
  // order.
  [[nodiscard]] virtual result<std::vector<std::string>> find_actors(std::string_view prefix,
                                                                     std::string_view after,
                                                                     std::size_t count_max) const = 0;
  [[nodiscard]] virtual result<actor_state_summary> show_state(std::string_view actor) const = 0;
};

}  // namespace posthorn::http
