// The schema removes or renews a node's queues and exchanges when the node starts again, or is no member any more.
#include "cluster/schema/schema.hpp"

#include "broker/interfaces/upgraded_protocol.hpp"
#include "cluster/schema/topology_difference.hpp"

#include <algorithm>
#include <memory>
#include <utility>

namespace posthorn::cluster {

namespace {

// Members before `upgraded_protocol` remember only this many former ids of a mailbox.
constexpr std::size_t former_ids_max = 16;

bool keeps_messages_on(const exchange_definition& exchange, node_number node) {
  return exchange.id.value != 0 && exchange.group == group_id{} && home_of(exchange.id) == node;
}

bool leads_to_queues_of(const topology& where, const exchange_state& exchange,
                        const std::set<node_number>& nodes) {
  bool leads = false;
  exchange.bindings.for_each([&](const std::string&, const binding_ptr& binding) {
    if (binding->kind != destination_kind::queue) return;
    const auto& queue = **where.find_queue(binding->destination);
    leads = leads || (!queue.of_actor && nodes.contains(home_of(queue.id)));
  });
  return leads;
}

}  // namespace

void schema::change(const protocol_change& asked, node_number, schema_effects&) {
  if (image_.protocol < leasing_protocol && asked.protocol >= leasing_protocol) {
    for (auto& [name, in] : image_.vhosts) in.transients.clear();
    for (auto& [number, one] : image_.members) one.serves_since = one.is_standby ? 0 : image_.index;
  }
  image_.protocol = std::max(image_.protocol, asked.protocol);
}

void schema::change(const serving_change& asked, node_number from, schema_effects& out) {
  const auto own = image_.members.find(from);
  if (own == image_.members.end() || own->second.is_standby || own->second.serves_since != 0) return;
  bool has_survivor = false;
  for (auto& [number, one] : image_.members) {
    if (one.serves_since <= asked.seen_index &&
        std::find(asked.stopped.begin(), asked.stopped.end(), number) != asked.stopped.end())
      one.serves_since = 0;
    has_survivor = has_survivor || one.serves_since != 0;
  }
  own->second.serves_since = image_.index;
  if (has_survivor) return;
  for (auto& [name, in] : image_.vhosts) {
    topology::changes made;
    for (const auto& exchange : declared_exchanges(in.where)) {
      if (!exchange.durable) in.where.on(delete_exchange{exchange.name}, made);
    }
    note(in, made, out);
  }
}

schema_effects schema::on_started(std::uint64_t index, node_number who, schema_member as, bool is_promoted,
                                  bool is_torn) {
  schema_effects out;
  image_.index = index;
  image_.members[who] = as;
  note_growth(out);
  if (is_promoted) {
    note_loss(is_torn, out);
    for (const auto& group : access_.groups()) note_spread(*group, out);
  }
  for (auto& [name, in] : image_.vhosts) {
    end_incarnation(in, who, out);
    // The node's start erases what a transient exchange has kept, so its mailbox's id is not used again.
    for (const auto& exchange : declared_exchanges(in.where)) {
      if (!exchange.durable && keeps_messages_on(exchange, who))
        renew(in, exchange_removed{exchange}, who, out);
    }
  }
  return out;
}

schema_effects schema::on_removed(std::uint64_t index, node_number who,
                                  std::optional<node_number> successor) {
  schema_effects out;
  image_.index = index;
  image_.members.erase(who);
  const auto& members = image_.members;
  auto keeper =
      std::find_if(members.begin(), members.end(), [](const auto& one) { return one.second.keeps_queues; });
  if (keeper == members.end()) keeper = members.begin();
  const auto heir = successor.value_or(keeper != members.end() ? keeper->first : who);
  await_no_more(who, out);
  const auto lost_groups = forget_groups_of(who, out);
  for (auto& [name, in] : image_.vhosts) {
    end_incarnation(in, who, out);
    topology::changes made;
    for (const auto& queue : declared_queues(in.where)) {
      if (home_of(queue->id) != who || (queue->group != group_id{} && !lost_groups.contains(queue->group)))
        continue;
      if (successor || queue->role != stream_role::plain) {  // A topic keeps all its partitions.
        renew(in, queue_removed{queue}, heir, out);
      } else {
        in.where.on(remove_queue{queue->id, queue->name}, made);
      }
    }
    note(in, made, out);
    for (const auto& exchange : declared_exchanges(in.where)) {
      if (keeps_messages_on(exchange, who) || lost_groups.contains(exchange.group))
        renew(in, exchange_removed{exchange}, heir, out);
    }
  }
  administrate(forget_kinds{who}, out);
  return out;
}

void schema::end_incarnation(shared_vhost& in, node_number who, schema_effects& out) {
  topology::changes made;
  for (const auto& queue : declared_queues(in.where)) {
    if ((queue->owner && node_of(*queue->owner) == who) || (!queue->durable && home_of(queue->id) == who))
      in.where.on(remove_queue{queue->id, queue->name}, made);
  }
  for (auto& [name, lives] : in.transients) {
    if (lives.declarer == who) lives.declarer.reset();
    lives.bound.erase(who);
    const auto* exchange = in.where.find_exchange(name);
    if (exchange == nullptr || lives.declarer || leads_to_queues_of(in.where, *exchange, lives.bound))
      continue;
    in.where.on(delete_exchange{name}, made);
  }
  note(in, made, out);
}

void schema::renew(shared_vhost& in, const topology_change& removal, node_number home, schema_effects& out,
                   group_id group) {
  topology::changes taken;
  in.where.follow(removal, taken);
  auto made = taken;
  const auto id = mailbox_at(home, id_source::schema, ++image_.last_mailbox);
  const auto keep_former = [this, id](mailbox_id old) {
    auto& former = image_.former_ids[id] = std::move(image_.former_ids[old]);
    // An outbox may have messages under any of them, for as long as its node is down.
    if (image_.protocol < upgraded_protocol && former.size() == former_ids_max) former.erase(former.begin());
    former.push_back(old);
  };
  for (auto& one : taken) {
    if (const auto* removed = std::get_if<queue_removed>(&one)) {
      keep_former(removed->queue->id);
      auto queue = std::make_shared<queue_definition>(*removed->queue);
      queue->id = id;
      queue->group = group;  // without one, its new home has it adopted
      in.where.follow(queue_added{std::move(queue)}, made);
    } else if (auto* gone = std::get_if<exchange_removed>(&one)) {
      keep_former(std::exchange(gone->exchange.id, id));
      gone->exchange.group = group;
      in.where.follow(exchange_added{gone->exchange}, made);
    } else {
      in.where.follow(binding_added{std::get<binding_removed>(one).binding}, made);
    }
  }
  note(in, made, out);
}

}  // namespace posthorn::cluster
