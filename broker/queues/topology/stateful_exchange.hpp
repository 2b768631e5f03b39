// The actor of one exchange that keeps something: messages that wait for their time (x-delayed-message), what it remembers
// of those that passed it (deduplication), or both. Nobody has a look at the messages of any other exchange.
//
// It stands behind a port like that of a queue (queue_port.hpp), which the routing snapshot has as the exchange's
// `own_mailbox`: messages that have to wait, or may have passed already, are routed there instead of to queues.
//
// Owns      the messages that wait and what is remembered, which stand in its port and outlive it.
// Started   by the supervisor of its vhost's exchanges, as soon as the exchange is there.
// Receives  publish_batch    from a connection  -> settled: when the message is stored to wait; or when it is in all
//                            queues that it goes to. Of a duplicate, the same is told as of its original
//           arrived          from the journal: messages that other actors sent here to wait, when they are durable
//           ask_exchange     from an operator -> the order's answer
//           journal_written, journal_unwritten, journal_lead_lost from the journal, answering `write_batch`
//           queue_removed_now from the vhost: the exchange is gone, and what waits with it
//           finish_queue     from its supervisor, when it is to stop
// Sends     write_batch      to the journal, one at a time, with the copies for the queues: a message that is due moves there
//                            in the transaction that erases it here, and a new one is remembered in the one that stores it
// Steps     one handler takes a limited number of messages that are due, and erases a limited number that an operator
//           cancels; the next handler goes on.
//
// A message that passes an exchange that remembers goes into every queue or nowhere: if one of them is full and refuses
// messages, its publisher is told so, nobody has the message, and it may be sent again. Messages that the node itself sends on
// (dead letters, and those of actors) pass without a look.
//
// A due message for a full reject-publish queue stays in the exchange until all of its queues have capacity.
// The port's `dead_waiting` counts these messages. Messages for other queues go on meanwhile.
//
// In a cluster the exchange is replicated like a quorum queue: this actor runs behind a led port, and the
// remembered keys are records of its mailbox. Messages for other groups go into outboxes. Publishes wait while
// an outbox is at its limit, and are rejected if it has stalled (target_capacity.hpp). A confirm waits a moment
// for the outboxes to deliver (delivery_watch.hpp).
#pragma once

#include "broker/queues/queue_port.hpp"
#include "mailbox/routing/delayed.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace posthorn {

struct stored_content;

// A message that waits, as operators see it.
struct waiting_message {
  delayed_id id;
  std::string routing_key, message_id;
  std::uint64_t size = 0;  // of the body, in bytes
  bool is_for_default_exchange = false;
};

// An operator's order, and the function that is told what came of it, on any thread and exactly once: if the exchange goes
// meanwhile, that it is not there.
struct exchange_order {
  enum class kind : std::uint8_t { list, cancel, cancel_all };

  kind what = kind::list;
  delayed_id from{};                // a list begins with this message
  std::size_t count_max = 0;        // and has so many at most
  std::vector<delayed_id> which{};  // to be cancelled
  std::function<void(result<std::vector<waiting_message>>)> on_list{};
  std::function<void(result<std::uint64_t>)> on_cancelled{};  // how many, when it is durable

  exchange_order() = default;
  ~exchange_order();
  exchange_order(const exchange_order&) = delete;
  exchange_order& operator=(const exchange_order&) = delete;
  void answer(result<std::vector<waiting_message>> found);
  void answer(result<std::uint64_t> cancelled);
};

// Returns true if the exchange drops messages that it has seen before.
[[nodiscard]] bool deduplicates(const exchange_definition& exchange);

// Makes the port, and tells the supervisor `exchanges` of the vhost to start the actor.
[[nodiscard]] std::shared_ptr<queue_port> add_exchange_actor(node_context& node,
                                                             const std::shared_ptr<vhost_port>& vhost,
                                                             const exchange_definition& exchange,
                                                             const recovered_mailbox& recovered,
                                                             const recovered_exchange& kept);

// Makes the logic behind the led port of a replicated exchange, and reads from the store when its messages are due.
[[nodiscard]] std::unique_ptr<mailbox_logic> make_led_exchange_logic(queue_port& port,
                                                                     const recovered_mailbox& recovered);
// The logic that replaces one that has failed (rebuild.hpp). Keys that were remembered only in memory are forgotten.
[[nodiscard]] std::unique_ptr<mailbox_logic> rebuild_exchange_logic(queue_port& port,
                                                                    const stored_content& found);

}  // namespace posthorn
