#include "gateway/core/awaited_replies.hpp"

#include "durable/actor_registry.hpp"
#include "durable/turns/actor_port.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/turns/message_handler.hpp"
#include "gateway/core/requester.hpp"

#include <utility>

namespace posthorn {

result<std::string> awaited_replies::add(node_context& node, std::chrono::milliseconds within, taker take) {
  const std::lock_guard guard{mutex_};
  if (is_closed_) return overloaded("the node is stopping");
  if (open_.size() >= count_max)
    return overloaded(std::to_string(count_max) + " requests are waiting for replies: try again later");
  // An answer to a question of an earlier run must not be taken for this one.
  const auto unique = random_id(node);
  // In a cluster, the number in front says on which node the mailbox is.
  const auto place = node.others == nullptr ? "" : std::to_string(connections_of(node.number).value) + '-';
  const auto name = "clients/" + place + "http-" + std::to_string(unique);
  const auto tell = [weak = weak_from_this(), name](const envelope_ptr& message) {
    if (const auto alive = weak.lock()) alive->on_answer(name, message);
  };
  actor_mailbox_spec spec;
  spec.name = name;
  spec.path = actor_registry::path_of(name);
  spec.supervision.restart = restart_kind::transient;
  spec.durable = false;
  node.actors->keep(name, add_actor(node, *node.actors->clients(), spec, {}, [tell](queue_port&) {
                      return std::make_unique<message_forwarder>(tell);
                    }));
  auto deadline = make_requester(node, {.on_reply = [tell](reply&) {
                                   tell(nullptr);
                                   return true;
                                 }});
  caf::delayed_anon_send(deadline, within, reply{0, done{}});
  open_.emplace(name, question{&node, std::move(deadline), std::move(take)});
  return name;
}

void awaited_replies::on_answer(const std::string& name, const envelope_ptr& message) {
  const std::lock_guard guard{mutex_};
  const auto found = open_.find(name);
  if (found == open_.end()) return;
  found->second.take(message);
  remove(found);
}

bool awaited_replies::give_up(const std::string& name) {
  const std::lock_guard guard{mutex_};
  const auto found = open_.find(name);
  if (found == open_.end()) return false;
  remove(found);
  return true;
}

void awaited_replies::close() {
  const std::lock_guard guard{mutex_};
  is_closed_ = true;
  while (!open_.empty()) remove(open_.begin());
}

void awaited_replies::remove(questions::iterator which) {
  caf::anon_send_exit(which->second.deadline, caf::exit_reason::user_shutdown);
  if (const auto port = which->second.node->actors->release(which->first))
    port->post(queue_removed_now{port});
  open_.erase(which);
}

}  // namespace posthorn
