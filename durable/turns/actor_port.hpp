// Makes the port of a durable actor, and tells a supervisor to start the actor behind it.
#pragma once

#include "broker/queues/port_factory.hpp"

namespace posthorn {

class message_handler;

struct actor_mailbox_spec {
  mailbox_id id{};
  std::string name, path;
  mailbox_rules rules;
  child_spec supervision;
  bool durable = true;
  runs what = runs::own_code;
  // With a lead, the actor reads its messages itself unless it is new, and only `recovered.used` counts.
  std::shared_ptr<journal> lead{};
  bool is_new = false;                                // see `queue_port::is_new`
  std::shared_ptr<const mailbox_rules> kind_rules{};  // replaces `rules` unless it is null
  // It is null for a client's mailbox. An actor that has `slept` reads its messages itself, as one with a lead does.
  std::shared_ptr<awake_actor> scheduled{};
  bool is_admitted = false;  // see `actor_scheduler::add`
};
using handler_maker = std::function<std::unique_ptr<message_handler>(queue_port&)>;
// The mailbox of a durable actor. `under` is the supervisor of its kind. `make_handler` is called at once, and is kept: the
// actor calls it again whenever its mailbox is rebuilt after a failure.
[[nodiscard]] std::shared_ptr<queue_port> add_actor(node_context& node, supervisor& under,
                                                    actor_mailbox_spec spec,
                                                    const recovered_mailbox& recovered,
                                                    handler_maker make_handler);

}  // namespace posthorn
