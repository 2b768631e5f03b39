#include "durable/requests/request_port.hpp"

#include "broker/interfaces/actor_directory.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/turns/actor_port.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/turns/message_handler.hpp"

#include <caf/actor_companion.hpp>
#include <caf/logger.hpp>

namespace posthorn {

request_port::request_port(node_context& node, const std::function<void(const envelope_ptr&)>& take)
    : node_{node},
      id_{node_context::next_id<connection_id>(node.last_connection)},
      address_{"clients/" + std::to_string(id_.value) + '-' + std::to_string(random_id(node))},
      confirms_{caf::actor_cast<connection_actor>(node.system.spawn<caf::actor_companion, caf::hidden>())} {
  // Only the reply counts, so confirms and rejections are ignored.
  caf::actor_cast<caf::actor_companion*>(confirms_)->on_enqueue([](caf::mailbox_element_ptr) {});
  caf::logger::set_current_actor_system(nullptr);  // See durable/client/client.cpp.
  actor_mailbox_spec spec;
  spec.name = address_;
  spec.path = actor_directory::path_of(address_);
  spec.supervision.restart = restart_kind::transient;
  spec.durable = false;
  add_client_mailbox(node_, address_,
                     add_actor(node_, *node_.durable->clients(), spec, {},
                               [take](queue_port&) { return std::make_unique<message_forwarder>(take); }));
}

void request_port::send(const envelope_ptr& message) {
  const auto port = node_.stopping ? nullptr : node_.durable->find(message->routing_key());
  const std::lock_guard in_order{mutex_};
  if (!port || !confirms_) return;
  publish_batch batch{confirms_, id_, {}};
  batch.messages.push_back({message, publisher_id{id_.value << 16U | 1U}, ++last_number_});
  port->post(std::move(batch));
}

void request_port::stop() {
  const std::lock_guard guard{mutex_};
  if (!confirms_) return;
  auto* const companion = caf::actor_cast<caf::actor_companion*>(confirms_);
  companion->on_exit();
  companion->cleanup(caf::exit_reason::user_shutdown, node_.system.dummy_execution_unit());
  confirms_ = nullptr;
}

}  // namespace posthorn
