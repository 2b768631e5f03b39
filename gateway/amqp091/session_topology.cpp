// A client's requests about exchanges, queues and bindings.
#include "gateway/amqp091/session.hpp"

#include "broker/interfaces/internal_actors.hpp"
#include "durable/actor_registry.hpp"
#include "gateway/amqp091/connection.hpp"
#include "gateway/core/names.hpp"

namespace posthorn::amqp091 {

namespace {

std::string as_text(std::span<const std::byte> bytes) {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

}  // namespace

// An empty name means the queue that the channel declared last [amqp 8].
std::optional<std::string> session::name_for(channel& c, std::string_view name, method_id about) {
  auto out = name.empty() ? c.last_queue : gateway::clean(name);
  if (!out.empty()) return out;
  refuse_channel(c.number, reply_code::not_found, "no previously declared queue", about);
  return std::nullopt;
}

std::optional<queue_ptr> session::queue_for(channel& c, std::string_view name, method_id about) {
  const auto full = name_for(c, name, about);
  if (!full) return std::nullopt;
  auto access = core_.find_queue(*full);
  if (auto* refused = std::get_if<refusal>(&access)) {
    refuse(c, about, *refused);
    return std::nullopt;
  }
  return std::move(std::get<queue_ptr>(access));
}

// Whether the queue is there, this client may use it, and no request that is on its way deletes it.
bool session::is_at_hand(std::uint16_t number, std::string_view queue) const {
  const auto c = channels_.find(number);
  if (c == channels_.end() || c->second->closing) return false;
  const auto access =
      core_.snapshot().access_queue(queue.empty() ? c->second->last_queue : gateway::clean(queue), id_);
  const auto* found = std::get_if<queue_ptr>(&access);
  return found != nullptr && !(*found)->of_actor && !requests_.is_deleting((*found)->id);
}

bool session::knows_actor(std::string_view name) const {
  auto& node = server_.node.context();
  return node.actors_vhost.lock() == core_.vhost() && !is_internal_actor(name) && node.actors->knows(name);
}

// --- exchanges ----------------------------------------------------------------------------------------------------

bool session::on(channel& c, const method::exchange_declare& m) {
  constexpr auto about = id_of<method::exchange_declare>;
  declare_exchange command{
      gateway::clean(m.exchange), std::string{m.type}, m.passive, m.durable, m.auto_delete, m.internal,
      as_text(m.arguments)};
  return ask_vhost(c, about, m.no_wait, std::move(command));
}

bool session::on(channel& c, const method::exchange_delete& m) {
  constexpr auto about = id_of<method::exchange_delete>;
  delete_exchange command{gateway::clean(m.exchange), m.if_unused};
  return ask_vhost(c, about, m.no_wait, std::move(command));
}

bool session::on(channel& c, const method::exchange_bind& m) {
  return ask_vhost(c, id_of<method::exchange_bind>, m.no_wait,
                   bind{{},
                        destination_kind::exchange,
                        gateway::clean(m.source),
                        gateway::clean(m.destination),
                        std::string{m.routing_key},
                        as_text(m.arguments),
                        id_});
}

bool session::on(channel& c, const method::exchange_unbind& m) {
  return ask_vhost(c, id_of<method::exchange_unbind>, m.no_wait,
                   unbind{destination_kind::exchange, gateway::clean(m.source), gateway::clean(m.destination),
                          std::string{m.routing_key}, as_text(m.arguments), id_});
}

// --- queues -------------------------------------------------------------------------------------------------------

bool session::on(channel& c, const method::queue_declare& m) {
  constexpr auto about = id_of<method::queue_declare>;
  if (m.queue == gateway::reply_queue ||
      (gateway::is_reply_address(m.queue) && server_.replies->find(m.queue)))
    return answer_for_reply_address(c, m);
  const auto name = gateway::clean(m.queue);
  if (m.passive) {  // [amqp 7]
    if (const auto no = permissions_->find_queue(name)) return refuse_access(c, about, *no);
    if (name.empty()) {  // it does not mean the last queue here [amqp 8]
      return refuse_channel(c.number, reply_code::not_found,
                            "no queue '' in vhost '" + core_.vhost()->name() + "'", about);
    }
    const auto queue = queue_for(c, name, about);
    if (!queue) return is_running();
    c.last_queue = (*queue)->name;
    auto& r = ask(c, about, m.no_wait, request_kind::of_queue);
    r.name = (*queue)->name;
    port_of(**queue).post(inspect_queue{self_, r.token});
    return true;
  }
  const bool server_named = name.empty();
  posthorn::declare_queue command;
  command.name = server_named ? gateway::generated("amq.gen-") : name;
  command.durable = m.durable;
  command.exclusive = m.exclusive;
  command.auto_delete = m.auto_delete;
  command.server_named = server_named;
  command.arguments = as_text(m.arguments);
  return ask_vhost(c, about, m.no_wait, std::move(command));
}

bool session::on(channel& c, const method::queue_bind& m) {
  constexpr auto about = id_of<method::queue_bind>;
  auto queue = name_for(c, m.queue, about);
  if (!queue) return is_running();
  const bool by_name = m.queue.empty() && m.routing_key.empty();  // [amqp 8]
  auto key = by_name ? *queue : std::string{m.routing_key};
  return ask_vhost(c, about, m.no_wait,
                   bind{{},
                        destination_kind::queue,
                        gateway::clean(m.exchange),
                        std::move(*queue),
                        std::move(key),
                        as_text(m.arguments),
                        id_});
}

bool session::on(channel& c, const method::queue_unbind& m) {
  constexpr auto about = id_of<method::queue_unbind>;
  auto queue = name_for(c, m.queue, about);
  if (!queue) return is_running();
  const bool by_name = m.queue.empty() && m.routing_key.empty();
  auto key = by_name ? *queue : std::string{m.routing_key};
  return ask_vhost(c, about, false,
                   unbind{destination_kind::queue, gateway::clean(m.exchange), std::move(*queue),
                          std::move(key), as_text(m.arguments), id_});
}

bool session::on(channel& c, const method::queue_purge& m) {
  constexpr auto about = id_of<method::queue_purge>;
  const auto name = name_for(c, m.queue, about);
  if (!name) return is_running();
  if (const auto no = permissions_->purge_queue(*name)) return refuse_access(c, about, *no);
  const auto queue = queue_for(c, *name, about);
  if (!queue) return is_running();
  const auto& r = ask(c, about, m.no_wait, request_kind::of_queue);
  port_of(**queue).post(purge_queue{self_, r.token});
  return true;
}

bool session::on(channel& c, const method::queue_delete& m) {
  constexpr auto about = id_of<method::queue_delete>;
  const auto name = name_for(c, m.queue, about);
  if (!name) return is_running();
  if (const auto no = permissions_->delete_queue(*name)) return refuse_access(c, about, *no);
  if (core_.snapshot().find_queue(*name) == nullptr && !knows_actor(*name)) {  // a success [amqp 13]
    if (!m.no_wait) send(c.number, method::queue_delete_ok{0});
    return true;
  }
  const auto queue = queue_for(c, *name, about);
  if (!queue) return is_running();
  const bool has_condition = m.if_unused || m.if_empty;
  auto& r = ask(c, about, m.no_wait, has_condition ? request_kind::alone : request_kind::of_queue);
  requests_.set_deletes(r, (*queue)->id);
  port_of(**queue).post(posthorn::delete_queue{self_, r.token, m.if_unused, m.if_empty});
  return true;
}

}  // namespace posthorn::amqp091
