#include "durable/requests/reply_mailbox.hpp"

#include "broker/interfaces/actor_directory.hpp"
#include "broker/queues/queue_port.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/turns/actor_port.hpp"
#include "durable/turns/message_handler.hpp"

namespace posthorn {

void open_reply_mailbox(node_context& node, const std::string& name, reply_thread where,
                        const std::function<void(const envelope_ptr&)>& take) {
  actor_mailbox_spec spec;
  spec.name = name;
  spec.path = actor_directory::path_of(name);
  spec.supervision.restart = restart_kind::transient;
  spec.durable = false;
  auto port = add_actor(node, *node.durable->clients(), spec, {},
                        [take](queue_port&) { return std::make_unique<message_forwarder>(take); });
  if (where == reply_thread::any) {
    port->is_brief = true;
    // On a test node, the arrival of a reply is a step whose order the seed chooses.
    if (node.simulated == nullptr) port->reply_sink = std::make_unique<queue_port::sink>(take);
  }
  add_client_mailbox(node, name, std::move(port));
}

void close_reply_mailbox(node_context& node, const std::string& name) {
  if (const auto port = remove_client_mailbox(node, name)) port->post(queue_removed_now{port});
}

}  // namespace posthorn
