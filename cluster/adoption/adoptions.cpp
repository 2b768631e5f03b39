#include "cluster/adoption/adoptions.hpp"

#include "access/group_record.hpp"
#include "broker/broker.hpp"
#include "broker/queues/replication/succession.hpp"
#include "durable/actor_registry.hpp"
#include "persist/tables/name_rows.hpp"

#include <utility>

namespace posthorn::cluster {

namespace {

using retirement = queue_port::retirement;

constexpr std::chrono::milliseconds look_interval{10};
// Publishes that were under way have come when there was none for so long.
constexpr std::chrono::milliseconds quiet_time{50};
// Messages that consumers hold for longer are delivered again.
constexpr std::chrono::milliseconds calming_max{500};
// Reading so many actors takes the cluster's thread about a millisecond.
constexpr std::size_t listed_at_once_max = 256;

}  // namespace

adoptions::adoptions(parts with) : with_{with} {
  with_.schema.on_groups([this](const std::vector<group_definition>& all) { on_groups(all); });
}

void adoptions::on_groups(const std::vector<group_definition>& all) {
  std::map<group_id, adoption> begun;
  for (const auto& group : all) {
    if (!group.adopts || group.is_filled || !known_.insert(group.id).second) continue;
    begun[group.id] = {.is_home = group.home == with_.node.number,
                       .since = with_.network.now(),
                       .schema_index = with_.schema.known_index(),
                       .kinds = broker_->access()->kinds_of(group.id)};
    with_.network.post([this, id = group.id] { go_on(id); });
  }
  if (begun.empty()) return;
  const auto add = [&begun](const queue_ptr& mailbox) {
    const auto found = begun.find(mailbox->group);
    if (found == begun.end()) return;
    found->second.mailboxes.push_back(mailbox->id);
    if (const auto& old = port_of(*mailbox).predecessor) found->second.old_ports.push_back(old);
  };
  for (const auto& vhost : broker_->vhosts()) {
    const auto where = vhost->snapshot();
    where->for_each_queue(add);
    where->for_each_exchange([&](const exchange_state& exchange) {
      if (exchange.own_mailbox) add(exchange.own_mailbox);
    });
  }
  open_.merge(begun);
}

void adoptions::go_on(group_id group) {
  try {
    take_step(group);
  } catch (...) {
    with_.network.contain_exception("a step of the adoption by Raft group " + std::to_string(group.value) +
                                    " is repeated");
    if (open_.contains(group)) with_.network.after(std::chrono::seconds{1}, [this, group] { go_on(group); });
  }
}

void adoptions::take_step(group_id group) {
  auto& one = open_.at(group);
  const auto look_again = [&](std::chrono::milliseconds delay) {
    with_.network.after(delay, [this, group] { go_on(group); });
  };
  if (one.at == phase::waiting && one.is_home && !one.old_ports.empty()) {
    if (!with_.schema.have_others_followed(one.schema_index, with_.network.now() - one.since))
      return look_again(look_interval);
    enter(one, phase::calming);
  }
  if (one.at == phase::calming && !is_calm(one)) return look_again(quiet_time);
  if (one.at != phase::retiring) enter(one, phase::retiring);
  std::erase_if(one.old_ports, [](const auto& old) { return old->retires == retirement::over; });
  if (!one.old_ports.empty()) return look_again(one.is_home ? look_interval : quiet_time);
  if (one.is_home && with_.groups.awaits_adoption(group)) {
    if (const auto listed = list_actors(group, one); !listed)
      return with_.node.on_store_failure("cannot read from the store: " + listed.error().text);
    if (!one.kinds.empty()) return look_again({});
    const auto news = "Raft group " + std::to_string(group.value) + " has adopted " +
                      std::to_string(one.mailboxes.size()) + " of this node's queues or actors";
    std::vector<std::string> name_ranges;
    const auto access = broker_->access();
    if (const auto* const record = access->find_group(group)) {
      for (const auto& kind : record->kinds) name_ranges.push_back(name_range{kind, record->range}.path());
    }
    with_.store.adopt(group, one.mailboxes, std::move(name_ranges),
                      [this, news] { with_.node.log(node_context::severity::info, news); });
  }
  open_.erase(group);
}

void adoptions::enter(adoption& one, phase next) const {
  one.at = next;
  one.since = with_.network.now();
  for (const auto& old : one.old_ports)
    urge_retirement(*old, next == phase::calming ? retirement::announced : retirement::due);
}

bool adoptions::is_calm(adoption& one) const {
  std::uint64_t sequences = 0, open_count = 0;
  for (const auto& old : one.old_ports) {
    sequences += old->last_sequence;
    open_count += old->held + old->in.depth();
  }
  const bool is_quiet = std::exchange(one.sequences, sequences) == sequences;
  return (is_quiet && open_count == 0) || with_.network.now() - one.since >= calming_max;
}

// In a cluster, no actor runs before its kind has a lead, so nobody writes to these mailboxes.
result<void> adoptions::list_actors(group_id group, adoption& one) const {
  if (one.kinds.empty()) return {};
  const auto& store = with_.node.store;
  const auto paths =
      store.actor_paths(actor_registry::path_of(one.kinds.back()) + "/", one.listed, listed_at_once_max);
  if (!paths) return paths.error();
  const auto access = broker_->access();
  for (const auto& path : *paths) {
    if (access->group_of_actor(actor_registry::name_of(path)) != group) continue;
    const auto state = store.read_stored_state(path);
    if (!state) return state.error();
    if (*state) one.mailboxes.push_back((*state)->mailbox);
  }
  if (paths->empty()) one.kinds.pop_back();
  one.listed = paths->empty() ? std::string{} : paths->back();
  return {};
}

}  // namespace posthorn::cluster
