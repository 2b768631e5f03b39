#include "broker/durable/actor_owners.hpp"

#include "actors/supervisor.hpp"
#include "broker/access_registry.hpp"
#include "broker/actor_registry.hpp"
#include "broker/port_factory.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "persist/replicas/replicas.hpp"

#include <charconv>
#include <future>

namespace posthorn {

// The hash fills the bits of the home, too: a connection tells its actors apart by this id alone.
mailbox_id id_of_actor(std::string_view name) noexcept {
  return {lasting_hash(name) | mailbox_at({}, id_source::name, 0).value};
}

actor_owners::actor_owners(node_context& node, supervisor& tree,
                           const std::map<mailbox_id, recovered_mailbox>& recovered)
    : node_{node}, tree_{tree} {
  for (const auto& [id, content] : recovered) {
    if (source_of(id) == id_source::outbox && !is_between_journals(id))
      outboxes_.emplace(id, add_outbox(node_, tree_, id, content));
  }
}

result<void> actor_owners::claim(const std::string& kind) {
  if (node_.access->snapshot()->home_of_kind(kind)) return {};
  const auto answered = std::make_shared<std::promise<result<access_answer>>>();
  auto answer = answered->get_future();
  node_.access->post(
      access_request{claim_kind{kind, node_.number},
                     [answered](const result<access_answer>& how) { answered->set_value(how); }});
  const auto claimed = answer.get();
  if (claimed) return {};
  return error{claimed.error().code,
               "the kind '" + kind + "' has no owner node in the cluster yet: " + claimed.error().text};
}

std::optional<node_number> actor_owners::home_of(std::string_view name) const {
  const auto slash = name.find('/');
  if (slash == std::string_view::npos || name.size() > envelope::name_size_max) return std::nullopt;
  const auto id = name.substr(slash + 1);
  if (id.empty() || path_part(id) != id) return std::nullopt;
  if (!is_name_of_client(name)) return node_.access->snapshot()->home_of_kind(kind_in_name(name));
  connection_id client;
  if (std::from_chars(id.data(), id.data() + id.size(), client.value).ec != std::errc{}) return std::nullopt;
  const auto home = node_of(client);
  return node_.others->name_of(home).empty() ? std::nullopt : std::optional{home};
}

std::shared_ptr<queue_port> actor_owners::proxy_for(std::string_view name, node_number home, group_id group) {
  auto port = std::make_shared<queue_port>();
  port->origin = std::make_unique<const queue_origin>(
      queue_origin{node_, *node_.journal, node_.actors_vhost, std::string{name}});
  port->id = id_of_actor(name);
  port->durable = true;
  port->path = actor_registry::path_of(name);
  port->described = "actor '" + std::string{name} + "'";
  port->remote_home = home;
  port->group = group;
  if (port->is_replicated()) return port;
  // A kind's outbox does not name the home, which changes when that node is forgotten.
  const auto id = is_name_of_client(name)
                      ? mailbox_at(home, id_source::outbox, 0)
                      : mailbox_at({}, id_source::outbox, lasting_hash(kind_in_name(name)) << 1U | 1U);
  const std::lock_guard guard{mutex_};
  auto& outbox = outboxes_[id];
  if (!outbox) outbox = add_outbox(node_, tree_, id, {});
  port->shared_outbox = outbox;
  return port;
}

result<void> claim_stored_kinds(const node_context& node, access_registry& access,
                                access_registry::touched& touched) {
  for (std::string after;;) {
    const auto next = node.store.actor_paths(actor_registry::path_of(""), after, 1);
    if (!next) return next.error();
    if (next->empty()) return {};
    const std::string kind{kind_in_name(actor_registry::name_of(next->front()))};
    after = actor_registry::path_of(kind) + '0';  // the character behind '/'
    const auto state = node.store.read_state(next->front());
    if (!state) return state.error();
    const auto group = node.store.replicas().group_of(state->value_or(actor_state{}).mailbox);
    if (!group) return group.error();
    if (*group != group_id{}) continue;
    if (auto claimed = access.on(claim_kind{kind, node.number}, touched); !claimed) return claimed.error();
  }
}

}  // namespace posthorn
