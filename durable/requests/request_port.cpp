#include "durable/requests/request_port.hpp"

#include "broker/interfaces/actor_directory.hpp"

#include <caf/actor_companion.hpp>
#include <caf/logger.hpp>

namespace posthorn {

request_port::request_port(node_context& node, std::uint64_t nonce, reply_thread where, listener to)
    : node_{node},
      id_{node_context::next_id<connection_id>(node.last_connection)},
      address_{"clients/" + std::to_string(id_.value) + '-' + std::to_string(nonce)},
      handle_{caf::actor_cast<connection_actor>(node.system.spawn<caf::actor_companion, caf::hidden>())} {
  caf::actor_cast<caf::actor_companion*>(handle_)->on_enqueue(
      [on_settled = std::move(to.on_settled),
       on_response = std::move(to.on_response)](caf::mailbox_element_ptr element) {
        auto& content = element->content();
        if (on_settled && content.match_elements<settled>()) return on_settled(content.get_as<settled>(0));
        if (on_response && content.match_elements<reply>()) on_response(content.get_mutable_as<reply>(0));
      });
  // CAF keeps the system for the thread that spawns, and the system would wait for this thread to end.
  caf::logger::set_current_actor_system(nullptr);
  open_reply_mailbox(node_, address_, where, to.on_reply);
}

void request_port::send(const envelope_ptr& message) {
  const auto port = node_.stopping ? nullptr : node_.durable->find(message->routing_key());
  if (port) post({&port, 1}, message, [](std::uint64_t) {});
}

// A callback that is running may post, so the lock is taken last.
void request_port::stop() {
  if (!handle_) return;
  auto* const companion = caf::actor_cast<caf::actor_companion*>(handle_);
  companion->on_exit();
  companion->cleanup(caf::exit_reason::user_shutdown, node_.system.dummy_execution_unit());
  const std::lock_guard guard{mutex_};
  handle_ = nullptr;
}

}  // namespace posthorn
