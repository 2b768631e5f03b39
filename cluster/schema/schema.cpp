#include "cluster/schema/schema.hpp"

#include "access/access_record.hpp"
#include "broker/interfaces/upgraded_protocol.hpp"
#include "cluster/schema/topology_difference.hpp"
#include "mailbox/routing/topics.hpp"

#include <algorithm>
#include <span>
#include <utility>

namespace posthorn::cluster {

namespace {

// The policy comes before the argument. RabbitMQ's older words for "balanced" mean the same.
bool asks_for_balance(const declare_queue& command, const vhost_entry& rules) {
  if (command.exclusive) return false;
  const auto typed = with_default_type(command, &rules);
  const auto arguments = decode_table(std::as_bytes(std::span{typed.arguments}));
  if (!arguments) return false;
  const auto applied = posthorn::apply(rules.policies, policy_subject_of(*arguments), command.name);
  const auto* locator = applied.definition.find("queue-leader-locator");
  if (locator == nullptr) locator = arguments->find("x-queue-leader-locator");
  if (locator == nullptr) locator = arguments->find("x-queue-master-locator");
  return locator != nullptr && as_string(*locator) != "client-local";
}

// Earlier releases rejected such a declaration, and their log entries must have the same result here.
bool has_early_master_locator(const declare_queue& command, std::uint16_t protocol) {
  constexpr std::uint16_t master_locator_protocol = 13;
  if (protocol >= master_locator_protocol) return false;
  const auto arguments = decode_table(std::as_bytes(std::span{command.arguments}));
  return arguments && arguments->contains("x-queue-master-locator");
}

}  // namespace

result<schema> schema::of(schema_image image) {
  schema made;
  made.image_ = std::move(image);
  for (const auto& [name, text] : made.image_.records) {
    if (const auto read = made.access_.restore(name, text); !read) return read.error();
  }
  for (const auto& vhost : made.image_.vhosts) {
    if (!made.access_.find_vhost(vhost.first))
      return corrupted("vhost " + quoted_name(vhost.first) + " has no record");
    vhost.second.where.for_each_queue([&](const queue_ptr& queue) { made.count_queue(vhost.first, *queue); });
    vhost.second.where.for_each_exchange([&](const exchange_state& exchange) {
      if (exchange.definition.group != group_id{}) ++made.group_loads_[exchange.definition.group];
    });
  }
  return made;
}

schema_effects schema::apply(std::uint64_t index, const schema_change& change, node_number from) {
  schema_effects out;
  image_.index = index;
  if (is_founded() || std::holds_alternative<schema_image>(change)) {
    std::visit([&](const auto& one) { this->change(one, from, out); }, change);
  } else {
    out.outcomes = overloaded("the cluster has no metadata yet");
  }
  return out;
}

void schema::change(const schema_image& founding, node_number, schema_effects& out) {
  if (is_founded()) return;
  auto founded = of(founding);
  if (!founded) {
    out.outcomes = founded.error();
    return;
  }
  founded->image_.index = image_.index;
  founded->image_.access_version = 1;
  founded->image_.members = image_.members;
  *this = std::move(*founded);
  // The founder may have stopped in the middle of a deletion.
  schema_effects unheard;
  for (const auto& entry : access_.vhosts()) {
    if (entry->closing) administrate(forget_vhost{entry->what.name}, unheard);
  }
}

// --- records ----------------------------------------------------------------------------------------------------

void schema::change(const access_change& asked, node_number from, schema_effects& out) {
  const bool is_first = asked.built_on == image_.access_version;
  out.outcomes->push_back({.has_changed = is_first});
  if (!is_first) return;
  auto next = access_;
  for (const auto& [name, text] : asked.records) {
    if (const auto read = next.replace(name, text); !read) {
      out.outcomes = refused(read.error().text);
      return;
    }
  }
  // New kinds are adopted together with the node's older ones, if those still wait for that.
  const bool has_older_kinds = !access_.kinds_without_group(from).empty();
  auto new_kinds = next.kinds_without_group(from);
  std::erase_if(new_kinds,
                [this](const std::string& kind) { return access_.home_of_kind(kind).has_value(); });
  access_ = std::move(next);
  keep_records(asked.records, out);
  place_sharded_kinds(new_kinds, from, asked.up, /*adopts=*/false, out);
  if (!has_older_kinds) place_kinds(from, asked.up, out);
}

void schema::administrate(const access_command& command, schema_effects& out) {
  access_registry::touched touched;
  if (!access_.on(command, touched)) return;
  std::vector<access_record> records;
  for (const auto& name : touched) records.push_back({name, access_.record(name)});
  keep_records(records, out);
}

void schema::keep_records(const std::vector<access_record>& records, schema_effects& out) {
  if (!records.empty()) ++image_.access_version;
  for (const auto& record : records) {
    out.records.push_back(record);
    if (record.text) {
      image_.records[record.name] = *record.text;
    } else {
      image_.records.erase(record.name);
    }
    if (!record.name.starts_with(record_kind::vhost)) continue;
    const auto name = record.name.substr(1);
    if (access_.find_vhost(name)) {
      image_.vhosts.try_emplace(name, shared_vhost{topology{name}});
    } else if (auto gone = image_.vhosts.extract(name)) {
      note(gone.mapped(), difference(gone.mapped().where, topology{name}), out);
    }
  }
}

// --- topologies -------------------------------------------------------------------------------------------------

void schema::change(const vhost_change& asked, node_number from, schema_effects& out) {
  const auto& what = asked.what;
  const auto found = image_.vhosts.find(what.vhost);
  if (found == image_.vhosts.end())
    return out.outcomes->assign(what.commands.size(), {being_deleted(what.vhost)});
  auto& in = found->second;
  placement by{
      .homes = asked.homes, .groups_per_node = asked.groups_per_node, .expects_copies = asked.expects_copies};
  std::erase_if(by.homes, [this](node_number home) { return !image_.members.contains(home); });
  for (const auto& command : what.commands) {
    const bool is_passed_over = what.is_import && is_there(in.where, command);
    out.outcomes->push_back(is_passed_over ? command_outcome{} : carry_out(in, command, by, from, out));
  }
  topology::changes made;
  for (const auto& removal : what.removals) in.where.on(removal, made);
  for (const auto owner : what.released) {
    const auto queues = owned_.find({what.vhost, owner});
    if (queues == owned_.end()) continue;
    for (const auto& [id, name] : queues->second) in.where.on(remove_queue{id, name}, made);
  }
  note(in, made, out);
  if (out.topologies.empty()) return;
  // Topic permissions go with their exchange, as in RabbitMQ.
  for (const auto& one : out.topologies.at(what.vhost)) {
    if (const auto* gone = std::get_if<exchange_removed>(&one))
      administrate(forget_exchange{what.vhost, gone->exchange.name}, out);
  }
}

command_outcome schema::carry_out(shared_vhost& in, topology_command command, const placement& by,
                                  node_number from, schema_effects& out) {
  const auto rules = access_.find_vhost(in.where.vhost());
  auto* const exchange = std::get_if<declare_exchange>(&command);
  if (exchange != nullptr && kafka::declares_topic(*exchange))
    return change_topic(in, *exchange, by, from, out);
  auto* const binding = std::get_if<bind>(&command);
  auto* const declared = std::get_if<declare_queue>(&command);
  if (declared != nullptr) {
    const auto home =
        declared->stays_here ? from : choose_home(by.homes, from, asks_for_balance(*declared, *rules));
    declared->id = mailbox_at(home, id_source::schema, ++image_.last_mailbox);
    if (has_early_master_locator(*declared, image_.protocol))
      return {refusal{refusal::kind::precondition_failed,
                      "x-queue-master-locator needs all members to be upgraded"}};
  } else if (exchange != nullptr) {
    exchange->id = mailbox_at(choose_home(by.homes, from, false), id_source::schema, ++image_.last_mailbox);
  } else if (binding != nullptr) {
    binding->id = {++image_.last_binding};
  } else if (auto* const deletion = std::get_if<delete_exchange>(&command);
             deletion != nullptr && image_.protocol < upgraded_protocol) {
    // In these entries, a topic without feeds is unused. An upgraded node refuses the request before it proposes it.
    const auto* const found = in.where.find_exchange(deletion->name);
    if (found != nullptr && found->bindings.empty()) deletion->if_unused = false;
  }
  topology::changes made;
  auto refused = decide(in.where, rules.get(), command, made);
  if (made.empty()) return {std::move(refused)};
  if (declared != nullptr && !declared->stays_here) place(in, std::get<queue_added>(made.front()), by, out);
  if (exchange != nullptr) place(in, std::get<exchange_added>(made.front()), by, out);
  if (exchange != nullptr && !exchange->durable && image_.protocol < leasing_protocol)
    in.transients[exchange->name] = {from};
  if (binding != nullptr && binding->kind == destination_kind::queue &&
      !in.where.is_kind_feed(binding->source, binding->destination)) {
    const auto& queue = **in.where.find_queue(binding->destination);
    const auto source = in.transients.find(binding->source);
    if (source != in.transients.end() && !queue.of_actor) source->second.bound.insert(home_of(queue.id));
  }
  note(in, made, out);
  return {.has_changed = true};
}

node_number schema::choose_home(const std::vector<node_number>& homes, node_number from,
                                bool is_balanced) const {
  if (homes.empty() || (!is_balanced && std::find(homes.begin(), homes.end(), from) != homes.end()))
    return from;
  return *std::min_element(homes.begin(), homes.end(),
                           [this](node_number a, node_number b) { return queue_count(a) < queue_count(b); });
}

std::size_t schema::queue_count(node_number home) const {
  const auto found = queue_counts_.find(home);
  return found == queue_counts_.end() ? 0 : found->second;
}

std::vector<mailbox_id> schema::deleted_among(std::vector<mailbox_id> ids) const {
  std::erase_if(ids, [this](mailbox_id id) {
    if (source_of(id) == id_source::schema) return (id.value & mailbox_count_max) > image_.last_mailbox;
    return id.value > mailbox_count_max;  // only the founder has counted queues by itself
  });
  for (const auto& group : access_.groups())
    std::erase_if(ids, [&group](mailbox_id id) { return group->recoveries.contains(id); });
  if (ids.empty()) return ids;
  std::set<mailbox_id> gone{ids.begin(), ids.end()};
  for (const auto& [name, in] : image_.vhosts) {
    in.where.for_each_queue([&](const queue_ptr& queue) { gone.erase(queue->id); });
    in.where.for_each_exchange([&](const exchange_state& exchange) { gone.erase(exchange.definition.id); });
  }
  return {gone.begin(), gone.end()};
}

std::map<mailbox_id, mailbox_id> schema::successors() const {
  std::map<mailbox_id, mailbox_id> out;
  for (const auto& [present, former] : image_.former_ids) {
    for (const auto id : former) out.emplace(id, present);
  }
  return out;
}

void schema::count_queue(const std::string& vhost, const queue_definition& queue) {
  if (queue.of_actor) return;
  ++group_loads_[queue.group];
  ++queue_counts_[home_of(queue.id)];
  if (queue.role == stream_role::partition) ++partition_counts_[home_of(queue.id)];
  if (queue.owner) owned_[{vhost, *queue.owner}][queue.id] = queue.name;
}

void schema::note(shared_vhost& in, const topology::changes& made, schema_effects& out) {
  const auto& vhost = in.where.vhost();
  for (const auto& one : made) {
    out.topologies[vhost].push_back(one);
    if (const auto* added = std::get_if<queue_added>(&one)) {
      count_queue(vhost, *added->queue);
    } else if (const auto* declared = std::get_if<exchange_added>(&one)) {
      if (declared->exchange.group != group_id{}) ++group_loads_[declared->exchange.group];
    } else if (const auto* gone = std::get_if<exchange_removed>(&one)) {
      if (gone->exchange.group != group_id{}) --group_loads_[gone->exchange.group];
      image_.former_ids.erase(gone->exchange.id);
      if (in.where.find_exchange(gone->exchange.name) == nullptr) in.transients.erase(gone->exchange.name);
    } else if (const auto* removed = std::get_if<queue_removed>(&one); removed && !removed->queue->of_actor) {
      const auto& queue = *removed->queue;
      image_.former_ids.erase(queue.id);
      --group_loads_[queue.group];
      --queue_counts_[home_of(queue.id)];
      if (queue.role == stream_role::partition) --partition_counts_[home_of(queue.id)];
      if (!queue.owner) continue;
      const auto queues = owned_.find({vhost, *queue.owner});
      queues->second.erase(queue.id);
      if (queues->second.empty()) owned_.erase(queues);
    }
  }
}

}  // namespace posthorn::cluster
