// A durable actor: the message_handler of a mailbox who runs the handlers of its kind, one turn for each message.
//
// Its state is what its last turn left, as bytes; the store has it as of the last commit. A turn works on a copy, so that
// one that fails changes nothing.
#pragma once

#include "broker/queues/queue_port.hpp"
#include "durable/kinds/actor_kind.hpp"
#include "durable/turns/message_handler.hpp"
#include "persist/tables/actor_records.hpp"

namespace posthorn {

class activity_threads;
struct key_epochs;

struct actor_parts {
  node_context& node;
  queue_port& port;
  std::shared_ptr<const actor_kind> kind;
  kind_stats figures;
  actor_state state;
  std::shared_ptr<const key_epochs> epochs;     // null for the node's own kinds
  std::shared_ptr<activity_threads> threads{};  // for the local steps of a workflow
};

[[nodiscard]] std::unique_ptr<message_handler> make_durable_actor(actor_parts parts);

}  // namespace posthorn
