// The schema makes journal groups, and puts queues and kinds of durable actors into them.
#include "access/replica_count.hpp"
#include "broker/interfaces/upgraded_protocol.hpp"
#include "cluster/schema/schema.hpp"
#include "cluster/schema/topology_difference.hpp"

#include <algorithm>
#include <memory>
#include <tuple>
#include <utility>

namespace posthorn::cluster {

namespace {

constexpr unsigned exchange_replica_count = 3;

bool is_among(const std::vector<node_number>& nodes, node_number one) {
  return std::find(nodes.begin(), nodes.end(), one) != nodes.end();
}

queue_added in_group(const queue_definition& queue, group_id group) {
  auto placed = std::make_shared<queue_definition>(queue);
  placed->group = group;
  return {std::move(placed)};
}

}  // namespace

// --- making groups ----------------------------------------------------------------------------------------------

std::vector<node_number> schema::keepers_beside(node_number home) const {
  std::vector<node_number> out;
  for (const auto& [number, one] : image_.members) {
    if (one.keeps_queues && number != home) out.push_back(number);
  }
  return out;
}

bool schema::can_grow(const group_record& group) const {
  return group.size != 1 && keepers_beside(group.home).size() >= 2;
}

// A group costs a classic queue speed, so the queue gets one only where a copy can exist.
bool schema::replicates_by_default(node_number home, bool expects_copies) const {
  const auto is_standby = [](const auto& one) { return one.second.is_standby; };
  return image_.protocol >= classic_replication_protocol &&
         (expects_copies || keepers_beside(home).size() >= 2 ||
          std::ranges::any_of(image_.members, is_standby));
}

group_record schema::plan_group(node_number home, unsigned size, const std::vector<node_number>& up) const {
  std::map<std::uint64_t, std::size_t> founded;
  for (const auto& group : access_.groups()) {
    for (const auto store : group->founders) ++founded[store];
  }
  const auto store_of = [this](node_number node) { return image_.members.at(node).store; };
  const auto rank = [&](node_number node) {
    return std::tuple{!is_among(up, node), founded[store_of(node)], node < home, node};
  };
  auto others = keepers_beside(home);
  std::sort(others.begin(), others.end(), [&](node_number a, node_number b) { return rank(a) < rank(b); });
  const auto count = size == on_all_nodes ? others.size() : std::min<std::size_t>(others.size(), size - 1);
  others.resize(count - count % 2);
  group_record out{{image_.last_group + 1}, home, size, {store_of(home)}};
  for (const auto node : others) out.founders.push_back(store_of(node));
  out.is_only_at_home = !can_grow(out);
  return out;
}

group_record schema::plan_adoption(node_number home, unsigned size) const {
  auto out = plan_group(home, size, {});
  out.founders.resize(1);
  out.adopts = true;
  return out;
}

void schema::keep_group(const group_record& group, schema_effects& out) {
  image_.last_group = std::max(image_.last_group, group.id.value);
  const access_record record{group.name(), group.text()};
  expects(access_.replace(record.name, record.text).has_value(), "a group's record can be read");
  keep_records({record}, out);
}

// --- new queues and kinds ---------------------------------------------------------------------------------------

// The schema does not know a group's replicas of today, so it judges by the founders.
bool schema::seems_to_work(const group_record& group, const std::vector<node_number>& up) const {
  const auto running = std::count_if(up.begin(), up.end(), [&](node_number node) {
    return std::count(group.founders.begin(), group.founders.end(), image_.members.at(node).store) != 0;
  });
  return 2 * static_cast<std::size_t>(running) > group.founders.size();
}

// Gives the group with the fewest queues. A new one is made while the home may have more, or if only that could work.
group_id schema::group_for(node_number home, unsigned size, const placement& by, schema_effects& out) {
  auto groups = access_.groups();
  // A group that began on one node confirms from that disk while it sends a large first copy.
  const auto may_send_first_copy = [this](const group_record& one) {
    return one.adopts || (image_.protocol >= upgraded_protocol && one.founders.size() == 1 && can_grow(one));
  };
  std::erase_if(groups, [&](const auto& one) {
    return one->home != home || one->size != size || !one->kinds.empty() || !one->chosen.empty() ||
           one->has_partitions != by.is_partition || may_send_first_copy(*one);
  });
  const auto rank = [&](const auto& one) {
    return std::pair{!seems_to_work(*one, by.homes), group_loads_[one->id]};
  };
  const auto best = std::min_element(groups.begin(), groups.end(),
                                     [&](const auto& a, const auto& b) { return rank(a) < rank(b); });
  if (best != groups.end()) {
    const auto [is_away, load] = rank(*best);
    const bool wants_another = is_away || (load != 0 && groups.size() < by.groups_per_node);
    if (!wants_another || !seems_to_work(plan_group(home, size, by.homes), by.homes)) return (*best)->id;
  }
  auto made = plan_group(home, size, by.homes);
  made.has_partitions = by.is_partition;
  keep_group(made, out);
  out.records_come_first = true;
  return made.id;
}

void schema::place(shared_vhost& in, queue_added& declared, const placement& by, schema_effects& out) {
  const auto home = home_of(declared.queue->id);
  if (!image_.replicates || !image_.members.contains(home)) return;
  const auto rules = access_.find_vhost(in.where.vhost());
  auto size = replica_count(*declared.queue, rules->policies);
  if (!size && replicates_by_default(home, by.expects_copies))
    size = default_replica_count(*declared.queue, rules->policies);
  if (!size) return;
  declared = in_group(*declared.queue, group_for(home, *size, by, out));
  topology::changes again;
  in.where.follow(declared, again);
}

void schema::place(shared_vhost& in, exchange_added& declared, const placement& by, schema_effects& out) {
  auto& exchange = declared.exchange;
  const auto home = home_of(exchange.id);
  if (exchange.id == mailbox_id{} || image_.protocol < exchange_replication_protocol || !image_.replicates ||
      !image_.members.contains(home))
    return;
  exchange.group = group_for(home, exchange_replica_count, by, out);
  topology::changes again;
  in.where.follow(declared, again);
}

// Any node that runs the program has to be able to lead, so all have a replica.
void schema::place_kinds(node_number home, const std::vector<node_number>& up, schema_effects& out) {
  const auto kinds = access_.kinds_without_group(home);
  if (kinds.empty() || !image_.replicates || !image_.members.contains(home)) return;
  auto group = plan_group(home, on_all_nodes, up);
  for (const auto& one : access_.groups()) {
    if (one->home == home && !one->kinds.empty() && !one->is_shard()) group = *one;
  }
  group.kinds.insert(group.kinds.end(), kinds.begin(), kinds.end());
  keep_group(group, out);
}

// --- mailboxes that have one replica ----------------------------------------------------------------------------

std::vector<schema::adoptee> schema::adoptees_of(node_number home) const {
  std::vector<adoptee> out;
  for (const auto& [name, in] : image_.vhosts) {
    const auto rules = access_.find_vhost(name);
    for (const auto& queue : declared_queues(in.where)) {
      if (queue->group != group_id{} || home_of(queue->id) != home) continue;
      if (const auto size = replica_count(*queue, rules->policies)) out.push_back({name, queue, *size});
    }
  }
  return out;
}

std::vector<std::pair<std::string, exchange_definition>> schema::unreplicated_exchanges(
    node_number home) const {
  std::vector<std::pair<std::string, exchange_definition>> out;
  if (image_.protocol < exchange_replication_protocol) return out;
  for (const auto& [name, in] : image_.vhosts) {
    for (auto& exchange : declared_exchanges(in.where)) {
      if (exchange.id != mailbox_id{} && exchange.group == group_id{} && home_of(exchange.id) == home)
        out.emplace_back(name, std::move(exchange));
    }
  }
  return out;
}

bool schema::has_to_replicate(node_number home) const {
  return !image_.replicates || !access_.kinds_without_group(home).empty() || !adoptees_of(home).empty() ||
         !unreplicated_exchanges(home).empty();
}

void schema::change(const replication_change& asked, node_number from, schema_effects& out) {
  image_.replicates = true;
  for (auto& [number, one] : image_.members) {
    if (const auto told = asked.stores.find(number); told != asked.stores.end()) one.store = told->second;
  }
  if (!image_.members.contains(from)) return;
  const auto adopting_group = [&](unsigned size, std::vector<std::string> kinds,
                                  bool has_partitions = false) {
    auto made = plan_adoption(from, size);
    made.has_partitions = has_partitions;
    made.kinds = std::move(kinds);
    keep_group(made, out);
    return made.id;
  };
  std::map<unsigned, unsigned> counts;  // by size
  std::map<std::tuple<unsigned, unsigned, bool>, group_id> adopting;
  const auto next_group = [&](unsigned size, bool is_partition = false) {
    auto& group = adopting[{size, counts[size]++ % asked.group_count, is_partition}];
    if (group == group_id{}) group = adopting_group(size, {}, is_partition);
    ++group_loads_[group];
    return group;
  };
  for (const auto& [vhost, queue, size] : adoptees_of(from))
    image_.vhosts.at(vhost).where.follow(
        in_group(*queue, next_group(size, queue->role != stream_role::plain)), out.topologies[vhost]);
  for (auto& [vhost, exchange] : unreplicated_exchanges(from)) {
    exchange.group = next_group(exchange_replica_count);
    image_.vhosts.at(vhost).where.follow(exchange_added{std::move(exchange)}, out.topologies[vhost]);
  }
  place_sharded_kinds(access_.kinds_without_group(from), from, {}, /*adopts=*/true, out);
  if (auto kinds = access_.kinds_without_group(from); !kinds.empty())
    adopting_group(on_all_nodes, std::move(kinds));
}

std::map<std::string, std::vector<queue_ptr>> schema::convertible_queues(node_number home) const {
  std::map<std::string, std::vector<queue_ptr>> out;
  if (!image_.replicates || !image_.members.contains(home) || !replicates_by_default(home, false)) return out;
  for (const auto& [name, in] : image_.vhosts) {
    const auto rules = access_.find_vhost(name);
    for (auto& queue : declared_queues(in.where)) {
      if (queue->group == group_id{} && home_of(queue->id) == home &&
          default_replica_count(*queue, rules->policies))
        out[name].push_back(std::move(queue));
    }
  }
  return out;
}

void schema::change(const conversion_change& asked, node_number from, schema_effects& out) {
  const std::set<mailbox_id> wanted{asked.queues.begin(), asked.queues.end()};
  std::vector<group_id> adopting;
  std::size_t count = 0;
  for (const auto& [vhost, queues] : convertible_queues(from)) {
    for (const auto& queue : queues) {
      if (!wanted.contains(queue->id)) continue;
      if (adopting.size() < asked.group_count) {
        const auto made = plan_adoption(from, usual_replica_count);
        keep_group(made, out);
        adopting.push_back(made.id);
      }
      const auto group = adopting[count++ % adopting.size()];
      ++group_loads_[group];
      image_.vhosts.at(vhost).where.follow(in_group(*queue, group), out.topologies[vhost]);
    }
  }
}

// --- replicas that an operator chooses ---------------------------------------------------------------------------

std::size_t schema::queue_count(group_id group) const {
  const auto found = group_loads_.find(group);
  return found == group_loads_.end() ? 0 : found->second;
}

access_change schema::choice_of_replicas(const std::map<group_id, std::vector<std::string>>& chosen) const {
  access_change out{{}, image_.access_version};
  for (const auto& known : access_.groups()) {
    const auto found = chosen.find(known->id);
    if (found == chosen.end()) continue;
    auto group = *known;
    group.chosen = found->second;
    if (!group.chosen.empty()) group.is_only_at_home = false;
    out.records.push_back({group.name(), group.text()});
  }
  return out;
}

// --- members come and go ----------------------------------------------------------------------------------------

void schema::note_spread(group_record group, schema_effects& out) {
  if (std::exchange(group.is_only_at_home, false)) keep_group(group, out);
}

void schema::change(const departure_change&, node_number from, schema_effects& out) {
  if (keepers_beside(from).empty()) return;
  for (const auto& group : access_.groups()) {
    if (group->home == from) note_spread(*group, out);
  }
}

void schema::note_growth(schema_effects& out) {
  for (const auto& group : access_.groups()) {
    if (can_grow(*group)) note_spread(*group, out);
  }
}

std::set<group_id> schema::forget_groups_of(node_number home, schema_effects& out) {
  std::set<group_id> lost;
  for (const auto& group : access_.groups()) {
    if (group->home != home || !group->is_only_at_home) continue;
    lost.insert(group->id);
    expects(access_.replace(group->name(), std::nullopt).has_value(), "a record can be erased");
    keep_records({{group->name(), std::nullopt}}, out);
  }
  return lost;
}

}  // namespace posthorn::cluster
