#include "broker/queues/writing/subscribed_actor.hpp"

#include "actors/supervisor.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/port_factory.hpp"
#include "broker/queues/queue_port.hpp"
#include "mailbox/message/subscribed_message.hpp"

namespace posthorn {
namespace {

bool pass_to_subscriber(const subscribed_actor& to, queue_message& message) {
  const auto port = to.find_port();
  if (!port) return false;
  const auto convert_all = [&to](std::vector<arrival>& all) {
    for (auto& one : all) one.message = to.convert(*one.message);
  };
  if (auto* const batch = std::get_if<publish_batch>(&message)) convert_all(batch->messages);
  if (auto* const sent = std::get_if<arrived>(&message)) convert_all(sent->unstored);
  port->post(std::move(message));
  return true;
}

}  // namespace

envelope_ptr subscribed_actor::convert(const envelope& published) const {
  node.counters.subscribed->inc();
  return subscribed_message(published, type);
}

std::shared_ptr<queue_port> subscribed_actor::find_port() const {
  return node.actors ? node.durable->find(mailbox->name) : nullptr;
}

queue_ptr subscription_queue(node_context& node, std::string actor, std::string type) {
  const auto to = std::make_shared<const subscribed_actor>(node, actor_definition(node, std::move(actor)),
                                                           std::move(type));
  auto out = std::make_shared<queue_definition>(*to->mailbox);
  auto port = make_forwarding_port(out->id, out->name,
                                   [to](queue_message& message) { return pass_to_subscriber(*to, message); });
  port->subscriber = to;
  out->port = std::move(port);
  out->is_subscription = true;
  return out;
}

bool is_valid_actor_id(std::string_view prefix, std::string_view id) {
  return !id.empty() && prefix.size() + id.size() <= envelope::name_size_max && path_part(id) == id;
}

}  // namespace posthorn
