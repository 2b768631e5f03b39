// Makes the port of a queue, and tells a supervisor to start the actor behind it.
#pragma once

#include "broker/queues/queue_port.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

namespace posthorn {

class supervisor;
struct child_definition;

// Messages may be posted at once. `vhost` outlives its queues.
[[nodiscard]] std::shared_ptr<queue_port> add_queue(node_context& node,
                                                    const std::shared_ptr<vhost_port>& vhost,
                                                    const queue_definition& queue,
                                                    const recovered_mailbox& recovered);

// Wraps the first logic of a queue, stream, exchange or outbox, so that it is rebuilt after a failure: see rebuild.hpp.
[[nodiscard]] std::unique_ptr<mailbox_logic> rebuildable(queue_port& port,
                                                         std::unique_ptr<mailbox_logic> first);

// Turns a new port into the proxy of a mailbox that lives on the node that its id names.
void make_proxy(queue_port& port);
// The led port of a replicated queue. Its actor reads the store, and waits for its first `take_over`.
[[nodiscard]] std::shared_ptr<queue_port> add_led_queue(const queue_port& proxy,
                                                        std::shared_ptr<journal> lead);
// An outbox whose messages have their addresses with them. One of a `lead` looks only at `recovered.used`.
[[nodiscard]] std::shared_ptr<queue_port> add_outbox(node_context& node, supervisor& under, mailbox_id id,
                                                     const recovered_mailbox& recovered,
                                                     std::shared_ptr<journal> lead = {});

// Puts into force what policies say of the queue by now. Called by its vhost's actor.
void apply_policies_to(const queue_definition& queue, const std::string& vhost, node_context& node);

// Says whose code the actor behind a mailbox runs, and so on which threads.
enum class runs : std::uint8_t {
  own_code,          // the node's, on the node's threads
  handlers,          // the program's, on those of the program
  waiting_handlers,  // the same, and they may wait: each on a thread of its own
};

// Describes the actor of a mailbox for its supervisor.
[[nodiscard]] child_definition child_of(node_context& node, const std::shared_ptr<queue_port>& port,
                                        const child_spec& supervision, const std::string& name,
                                        const char* kind, runs what = runs::own_code);

// Ends the node if a read for this port has failed.
template <class T>
T read_or_stop(const queue_port& port, result<T> read) {
  if (!read)
    port.origin->node.on_store_failure("cannot read from the store: " + port.described + ": " +
                                       read.error().text);
  return std::move(*read);
}

// A way to a durable actor that stays when the actor falls asleep: what is posted here goes to whoever has its name. No
// sequence can be reserved in it.
[[nodiscard]] std::shared_ptr<queue_port> make_forwarding_port(mailbox_id id, const std::string& actor,
                                                               std::function<bool(queue_message&)> elsewhere);

}  // namespace posthorn
