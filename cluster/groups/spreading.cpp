#include "cluster/groups/spreading.hpp"

#include <set>

namespace posthorn::cluster {
namespace {

// A step is taken only when two looks in a row show the same, so that all nodes have heard of the step before.
constexpr std::chrono::milliseconds spread_look_interval{200};
// A group without a leader holds up the others so long, since its weight is about to turn up somewhere.
constexpr std::chrono::milliseconds spread_election_wait{3000};
constexpr unsigned quiet_looks_min = 4;
// A node moves one group no more often for one change, even if its steps fail or the traffic swings.
constexpr unsigned spread_steps_max = 8;
// So many octets a second weigh as much as a queue. They are averaged over about so many seconds.
constexpr double rate_of_a_queue = 10 * 1024, rate_memory = 5;
// The same for a shard. At a queue's rate, a few dozen turns per second doubled its weight, and left ten shards at 5, 3 and 2.
constexpr double rate_of_a_shard = 256 * 1024;

}  // namespace

void spreading::on_change() {
  if (!node_.settings.spread_after) return;
  for (const auto& [id, one] : groups_) {
    watches_[id].is_due = true;
    watches_[id].step_count = 0;
  }
  // A spreading that an operator has asked for goes on without a pause.
  if (!is_asked_) calm_at_ = node_.nodes.awake_time() + *node_.settings.spread_after;
  quiet_count_ = 0;
}

void spreading::on_asked() {
  // The weights stand still from here on, and would lack the traffic since the last look.
  if (!is_asked_) measure(node_.nodes.awake_time());
  for (const auto& [id, one] : groups_) {
    auto& watch = watches_[id];
    watch.is_due = true;
    watch.is_placed = false;
    watch.step_count = 0;
  }
  is_asked_ = true;
  calm_at_ = {};
  quiet_count_ = 0;
  node_.has_news = true;
}

void spreading::on_placed(group_id group) {
  const auto found = groups_.find(group);
  if (found == groups_.end()) return;
  watches_[group].is_placed = true;
  watches_[group].is_led = found->second.leading() != nullptr;
}

void spreading::on_tick() {
  for (const auto& [id, one] : groups_) {
    auto& watch = watches_[id];
    const bool leads = one.leading() != nullptr;
    if (std::exchange(watch.is_led, leads) && !leads) watch.is_placed = false;
  }
  const auto now = node_.nodes.awake_time();
  if (now - looked_at_ < spread_look_interval) return;
  measure(now);
  look_at_members();
  if (now >= calm_at_) plan(nodes_now());
}

// A weight goes along with its lead, and stands still while steps are taken, so that no step undoes another.
void spreading::measure(time now) {
  const auto seconds = std::chrono::duration<double>{now - std::exchange(looked_at_, now)}.count();
  for (const auto& [id, one] : groups_) {
    auto& watch = watches_[id];
    const auto size = one.carried_size() - std::exchange(watch.carried_size, one.carried_size());
    watch.rate = (watch.rate * rate_memory + static_cast<double>(size)) / (rate_memory + seconds);
    const auto queues = queue_count(id);
    if (one.leader() != store_id{}) watch.led_at = now;
    if (one.leading() == nullptr) {
      watch.weight = one.claim().mobility.weight;
    } else if (!watch.is_due || now < calm_at_ || watch.weight < queues) {
      const auto unit = one.definition().is_shard ? rate_of_a_shard : rate_of_a_queue;
      watch.weight = queues + static_cast<std::uint32_t>(watch.rate / unit);
    }
  }
}

std::vector<spread_node> spreading::nodes_now() const {
  std::vector<spread_node> out;
  for (const auto& one : node_.nodes.members().members) {
    if (one.is_standby) continue;
    out.push_back({one.store, node_.nodes.standing_of(one.store).zone, node_.nodes.is_fit(one.store),
                   one.keeps_queues});
  }
  return out;
}

void spreading::look_at_members() {
  decltype(fit_) fit;
  for (const auto& one : node_.nodes.members().members) {
    if (!one.is_standby) fit[one.store] = {node_.nodes.is_fit(one.store), one.incarnation};
  }
  if (fit == fit_) return;
  const bool is_first_look = std::exchange(fit_, std::move(fit)).empty();
  const auto is_founder = [this](const auto& one) {
    const auto& founders = one.second.definition().founders;
    return std::count(founders.begin(), founders.end(), node_.nodes.self()) != 0;
  };
  // The looks begin with the cluster's first group, which is no change, or when this node has joined, which is one.
  if (!is_first_look || std::none_of(groups_.begin(), groups_.end(), is_founder)) on_change();
}

void spreading::plan(const std::vector<spread_node>& nodes) {
  std::vector<spread_group> all;
  std::vector<store_id> picture;
  bool is_changing = false, is_steady = true;
  for (const auto& [id, one] : groups_) {
    picture.push_back(one.leader());
    if (one.leader() == store_id{}) {
      is_steady = is_steady && looked_at_ - watches_[id].led_at >= spread_election_wait;
      continue;
    }
    auto& seen = all.emplace_back(spread_group{
        id, one.leader(), {}, one.leading() != nullptr ? mobility_of(one) : one.claim().mobility});
    for (const auto& [store, votes] : one.claim().replicas) {
      if (votes) seen.voters.push_back(store);
    }
    if (one.definition().is_shard) seen.targets = targets_of(seen, nodes);
    picture.insert(picture.end(), seen.voters.begin(), seen.voters.end());
    is_changing = is_changing || seen.mobility.is_changing;
    is_steady = is_steady && !seen.mobility.is_handing_over;
  }
  is_steady = std::exchange(picture_, picture) == picture && is_steady;
  const auto step = is_steady ? next_spread_step(nodes, all) : std::nullopt;
  if (step) take(*step);
  quiet_count_ = step || is_changing || !is_steady ? 0 : quiet_count_ + 1;
  if (quiet_count_ != quiet_looks_min) return;
  for (auto& [id, watch] : watches_) watch.is_due = false;
  is_asked_ = false;
}

void spreading::take(const spread_step& step) {
  auto& group = groups_.at(step.group);
  if (group.leading() == nullptr) return;
  ++watches_[step.group].step_count;
  const auto to = node_.nodes.name_of(step.to);
  if (step.what == spread_step::kind::lead) {
    node_.say(severity::info, step.group, "leadership is transferred to '" + to + "', which has less load");
    return group.hand_over(step.to, nullptr);
  }
  node_.say(severity::info, step.group,
            "the replica of '" + node_.nodes.name_of(step.from) + "' moves to '" + to + "'");
  group.leading()->move_replica(step.from, step.to);
}

std::vector<store_id> spreading::targets_of(const spread_group& shard,
                                            const std::vector<spread_node>& nodes) const {
  std::vector<store_id> out;
  const auto leader = node_.nodes.number_of(shard.leader);
  if (!leader || !node_.is_shard_target ||
      !(shard.mobility.lead_may_move || shard.mobility.replicas_may_move))
    return out;
  for (const auto& one : nodes) {
    const auto target = node_.nodes.number_of(one.store);
    if (target && node_.is_shard_target(shard.id, *leader, *target)) out.push_back(one.store);
  }
  return out;
}

// A shard weighs as much as one queue.
std::uint32_t spreading::queue_count(group_id group) const {
  if (groups_.at(group).definition().is_shard) return 1;
  return node_.queue_count ? static_cast<std::uint32_t>(node_.queue_count(group)) : 0;
}

bool spreading::shares_zone(const replica_set& replicas) const {
  std::set<std::string_view> zones;
  return std::any_of(replicas.begin(), replicas.end(), [&](const auto& one) {
    const auto& zone = node_.nodes.standing_of(one.store).zone;
    return !zone.empty() && !zones.insert(zone).second;
  });
}

group_mobility spreading::mobility_of(const group_replica& group) const {
  const auto& defined = group.definition();
  const auto found = watches_.find(defined.id);
  const auto watch = found != watches_.end() ? found->second : group_watch{};
  // The leader of unsharded actors, whose group has no queues, only follows the programs that have their kinds.
  const bool may_move = queue_count(defined.id) != 0 && watch.step_count < spread_steps_max;
  // The schema founds a group without regard to zones, so a new one is mended while it is still small.
  const bool wants_zones = node_.settings.spread_after && shares_zone(group.claim().replicas);
  return {.weight = watch.weight,
          .lead_may_move = may_move && watch.is_due && !watch.is_placed,
          .replicas_may_move =
              may_move && (watch.is_due || wants_zones) && defined.size > 1 && defined.chosen.empty(),
          .is_changing = group.leading()->is_changing(),
          .is_handing_over = group.leading()->is_handing_over()};
}

bool spreading::is_due(group_id group) const {
  const auto found = watches_.find(group);
  return found != watches_.end() && found->second.is_due;
}

}  // namespace posthorn::cluster
