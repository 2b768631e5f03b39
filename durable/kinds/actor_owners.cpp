#include "durable/kinds/actor_owners.hpp"

#include "actors/supervisor.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/queues/port_factory.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "persist/replicas/replicas.hpp"

#include <charconv>
#include <future>

namespace posthorn {

namespace {

void log_other_shard_counts(const node_context& node, const std::map<std::string, shard_rule>& kinds) {
  const auto access = node.access->snapshot();
  for (const auto& [kind, rule] : kinds) {
    const auto* const placed = access->placement_of(kind);
    if (!rule.is_sharded() || placed == nullptr) continue;
    if (placed->service == rule.service && placed->groups.size() == rule.count) continue;
    const auto place = placed->is_sharded() ? "the " + std::to_string(placed->groups.size()) +
                                                  " shards of the service '" + placed->service + "'"
                                            : "its one Raft group";
    // An operator has split it.
    if (placed->service == rule.service && placed->groups.size() > rule.count) continue;
    const auto remedy =
        placed->groups.size() < rule.count
            ? "; `posthorn actors reshard " + kind + " --shards " + std::to_string(rule.count) + "` splits it"
            : "";
    node.log(node_context::severity::warning, "the kind '" + kind + "' stays in " + place +
                                                  ", because shards are chosen when a kind is created" +
                                                  remedy);
  }
}

}  // namespace

// The hash fills the bits of the home, too: a connection tells its actors apart by this id alone.
actor_owners::actor_owners(node_context& node, supervisor& tree,
                           const std::map<mailbox_id, recovered_mailbox>& recovered)
    : node_{node}, tree_{tree} {
  for (const auto& [id, content] : recovered) {
    if (source_of(id) == id_source::outbox && !is_between_journals(id))
      outboxes_.emplace(id, add_outbox(node_, tree_, id, content));
  }
}

result<void> actor_owners::claim(const std::map<std::string, shard_rule>& kinds) {
  const auto known = node_.access->snapshot();
  std::string unowned;
  std::map<std::string, shard_rule> wished;  // a later split needs the program's key and service
  for (const auto& [kind, rule] : kinds) {
    if (auto same = known->check_shard_key(kind, rule); !same) return same;
    if (const auto* placed = known->placement_of(kind);
        placed != nullptr && !placed->is_sharded() && rule.is_sharded() && known->shard_rule_of(kind) != rule)
      wished.emplace(kind, rule);
    if (!known->home_of_kind(kind)) unowned = kind;
  }
  if (!unowned.empty()) {
    const auto answered = std::make_shared<std::promise<result<access_answer>>>();
    auto answer = answered->get_future();
    node_.access->post(
        access_request{claim_kinds{kinds, node_.number},
                       [answered](const result<access_answer>& how) { answered->set_value(how); }});
    if (const auto claimed = answer.get(); !claimed) {
      if (claimed.error().code == errc::refused) return claimed.error();
      return error{claimed.error().code, "the kind '" + unowned + "' has no owner node in the cluster yet: " +
                                             claimed.error().text};
    }
  }
  log_other_shard_counts(node_, kinds);
  const std::lock_guard guard{mutex_};
  wished_.merge(wished);
  return {};
}

bool actor_owners::store_wished_rules() {
  const std::lock_guard guard{mutex_};
  std::erase_if(wished_, [known = node_.access->snapshot()](const auto& kind) {
    const auto* const placed = known->placement_of(kind.first);
    return placed == nullptr || placed->is_sharded() || known->shard_rule_of(kind.first) == kind.second;
  });
  if (!wished_.empty())
    node_.access->post(
        access_request{claim_kinds{wished_, node_.number}, [](const result<access_answer>&) {}});
  return wished_.empty();
}

void store_shard_rules(node_context& node, std::map<std::string, shard_rule> kinds) {
  std::erase_if(kinds, [known = node.access->snapshot()](const auto& kind) {
    return known->shard_rule_of(kind.first) == (kind.second.is_sharded() ? kind.second : shard_rule{});
  });
  if (kinds.empty()) return;
  const auto log_failure = [&node](const result<access_answer>& how) {
    if (how) return;
    node.log(node_context::severity::warning,
             "cannot store the number of shards, so restart this node before it founds a cluster: " +
                 how.error().text);
  };
  node.access->post(access_request{claim_kinds{std::move(kinds)}, log_failure});
}

std::optional<node_number> actor_owners::home_of(std::string_view name) const {
  const auto slash = name.find('/');
  if (slash == std::string_view::npos || name.size() > envelope::name_size_max) return std::nullopt;
  const auto id = name.substr(slash + 1);
  if (id.empty() || path_part(id) != id) return std::nullopt;
  if (!is_name_of_client(name)) {
    const auto access = node_.access->snapshot();
    const auto kind = name.substr(0, slash);
    return access->is_deleted_kind(kind) ? std::nullopt : access->home_of_kind(kind);
  }
  connection_id client;
  if (std::from_chars(id.data(), id.data() + id.size(), client.value).ec != std::errc{}) return std::nullopt;
  const auto home = node_of(client);
  return node_.others->name_of(home).empty() ? std::nullopt : std::optional{home};
}

std::shared_ptr<queue_port> actor_owners::proxy_for(std::string_view name, node_number home, group_id group) {
  // A port takes about 1 KiB and six allocations, and every send needs one.
  constexpr std::size_t kept_max = 4096;
  decltype(proxies_) dropped;  // is destroyed after the lock is released
  const std::lock_guard guard{mutex_};
  if (const auto found = proxies_.find(name);
      found != proxies_.end() && found->second->remote_home == home && found->second->group == group)
    return found->second;
  if (proxies_.size() >= kept_max) dropped.swap(proxies_);
  return proxies_.insert_or_assign(std::string{name}, new_proxy(name, home, group)).first->second;
}

// The caller holds the lock.
std::shared_ptr<queue_port> actor_owners::new_proxy(std::string_view name, node_number home, group_id group) {
  auto port = std::make_shared<queue_port>();
  port->origin = std::make_unique<const queue_origin>(
      queue_origin{node_, *node_.journal, node_.actors_vhost, std::string{name}});
  port->id = id_of_actor(name);
  port->durable = true;
  port->path = actor_directory::path_of(name);
  port->described = "actor '" + std::string{name} + "'";
  port->remote_home = home;
  port->group = group;
  if (port->is_replicated()) return port;
  // A kind's outbox does not name the home, which changes when that node is forgotten.
  const auto id = is_name_of_client(name)
                      ? mailbox_at(home, id_source::outbox, 0)
                      : mailbox_at({}, id_source::outbox, lasting_hash(kind_in_name(name)) << 1U | 1U);
  auto& outbox = outboxes_[id];
  if (!outbox) outbox = add_outbox(node_, tree_, id, {});
  port->shared_outbox = outbox;
  return port;
}

result<void> claim_stored_kinds(const node_context& node, access_registry& access,
                                access_registry::touched& touched) {
  auto in_catalog = access.worker_kinds();
  for (const auto& builtin : access.builtins()) in_catalog.insert(builtin.first);
  for (const auto& kind : in_catalog) {
    if (auto claimed = access.on(claim_kind{kind, node.number}, touched); !claimed) return claimed.error();
  }
  for (std::string after;;) {
    const auto next = node.store.actor_paths(actor_directory::path_of(""), after, 1);
    if (!next) return next.error();
    if (next->empty()) return {};
    const std::string kind{kind_in_name(actor_directory::name_of(next->front()))};
    after = actor_directory::path_of(kind) + '0';  // the character behind '/'
    const auto state = node.store.read_stored_state(next->front());
    if (!state) return state.error();
    const auto group = node.store.replicas().group_of(state->value_or(actor_state{}).mailbox);
    if (!group) return group.error();
    if (*group != group_id{}) continue;
    if (auto claimed = access.on(claim_kind{kind, node.number}, touched); !claimed) return claimed.error();
  }
}

}  // namespace posthorn
