#include "management/local/node_topology.hpp"

#include "broker/queues/queue_port.hpp"
#include "broker/queues/vhost.hpp"
#include "gateway/core/client_permissions.hpp"
#include "gateway/core/requester.hpp"
#include "management/repair/partition_reader.hpp"

#include <type_traits>
#include <utility>
#include <variant>

namespace posthorn {
namespace {

using answer_function = std::function<void(std::optional<refusal>)>;

connection_actor make_requester(node_context& node, answer_function answer) {
  return make_requester(node, {.on_reply = [answer = std::move(answer)](const reply& told) {
                          const auto* no = std::get_if<refusal>(&told.what);
                          answer(no == nullptr ? std::nullopt : std::optional{*no});
                          return true;
                        }});
}

// Why the user may not do that; nothing: it may.
std::optional<refusal> refusal_of(const gateway::client_permissions& may, const topology& now,
                                  const http::topology_order& order) {
  return std::visit(
      [&](const auto& command) -> std::optional<refusal> {
        using type = std::decay_t<decltype(command)>;
        if constexpr (std::is_same_v<type, delete_exchange>) {
          return may->delete_exchange(command.name);
        } else if constexpr (std::is_same_v<type, bind> || std::is_same_v<type, unbind>) {
          const bool to_queue = command.kind == destination_kind::queue;
          return may.bind(now, to_queue ? resource_kind::queue : resource_kind::exchange, command.destination,
                          command.source, command.routing_key, command.arguments);
        } else if constexpr (std::is_same_v<type, http::queue_purge>) {
          return may->purge_queue(command.queue);
        } else if constexpr (std::is_same_v<type, http::queue_deletion>) {
          return may->delete_queue(command.queue);
        } else {
          return may.declare(now, command);
        }
      },
      order.what);
}

}  // namespace

std::shared_ptr<const topology> node_topology::find_topology(const std::string& vhost) const {
  broker* const running = broker_;
  const auto port = running == nullptr ? nullptr : running->find_vhost(vhost);
  return port == nullptr ? nullptr : port->snapshot();
}

std::int64_t node_topology::now() const {
  broker* const running = broker_;
  return running == nullptr ? 0 : running->context().now();
}

std::shared_ptr<http::flow_sample> node_topology::sample_flow(const std::vector<client_report>& clients) {
  broker* const running = broker_;
  return running == nullptr ? nullptr : flow_.sample(*running, clients);
}

void node_topology::change(http::topology_order order, answer_function answer) {
  using enum refusal::kind;
  broker* const running = broker_;
  if (running == nullptr) return answer(refusal{resource_error, "the node is starting"});
  const auto vhost = running->find_vhost(order.vhost);
  if (!vhost) return answer(refusal{not_found, "there is no virtual host '" + order.vhost + "'"});
  const auto now = vhost->snapshot();
  const gateway::client_permissions may{*running->access(), order.user, order.external.get(), order.vhost};
  if (auto no = refusal_of(may, *now, order)) return answer(std::move(no));
  if (const auto* const queue = std::get_if<declare_queue>(&order.what)) {
    if (auto no = may.sends(running->context(), *now).check_dead_letters(*queue))
      return answer(std::move(no));
  }

  auto& node = running->context();
  const auto by = node_context::next_id<connection_id>(node.last_connection);
  const auto port_to_ask = [&](const std::string& name) -> std::shared_ptr<queue_port> {
    auto found = now->access_queue(name, by);
    if (auto* no = std::get_if<refusal>(&found)) {
      answer(std::move(*no));
      return nullptr;
    }
    if (std::get<queue_ptr>(found)->role == stream_role::partition) {
      answer(refusal{precondition_failed, partition_stays_whole(name)});
      return nullptr;
    }
    return port_of(*std::get<queue_ptr>(found)).shared_from_this();
  };
  std::visit(
      [&](auto& command) {
        using type = std::decay_t<decltype(command)>;
        if constexpr (std::is_same_v<type, http::queue_purge>) {
          if (const auto port = port_to_ask(command.queue))
            port->post(purge_queue{make_requester(node, std::move(answer)), 0});
        } else if constexpr (std::is_same_v<type, http::queue_deletion>) {
          const auto port = port_to_ask(command.queue);
          if (!port) return;
          const auto asker = make_requester(node, std::move(answer));
          // A group that has lost most of its replicas never has a leader again, and its queues' names must not stay taken.
          if (port->is_replicated() && !port->home() && !command.if_unused && !command.if_empty)
            return vhost->post(queue_removal{port, {port->id, command.queue}, asker});
          port->post(delete_queue{asker, 0, command.if_unused, command.if_empty});
        } else {
          if constexpr (!std::is_same_v<type, declare_exchange> && !std::is_same_v<type, delete_exchange>)
            command.by = by;
          vhost->post(topology_request{make_requester(node, std::move(answer)), 0, std::move(command)});
        }
      },
      order.what);
}

}  // namespace posthorn
