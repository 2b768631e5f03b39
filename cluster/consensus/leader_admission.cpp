#include "cluster/consensus/leader_admission.hpp"

#include "base/master_keys.hpp"

#include <algorithm>

namespace posthorn::cluster {
namespace {

// A member that runs answers its leader within this time.
constexpr std::chrono::milliseconds roll_call_time{1000};

replica_set replicas_without(replica_set replicas, store_id store) {
  std::erase_if(replicas, [store](const replica& one) { return one.store == store; });
  return replicas;
}

void promote_one(const leader_admission::view& at) {
  if (!at.group.can_change_replicas() || !at.table.wants_voters()) return;
  const auto& replicas = at.group.replicas();
  for (std::size_t i = 0; i < replicas.size(); ++i) {
    if (replicas[i].votes || at.table.is_standby(replicas[i].store) ||
        !at.group.has_caught_up(replicas[i].store, at.now))
      continue;
    auto next = replicas;
    next[i].votes = true;
    return at.group.change_replicas(std::move(next), {}, at.now);
  }
}

}  // namespace

bool leader_admission::is_open(const view& at) {
  if (!at.group.can_submit()) return false;
  if (term_ != at.group.term()) {
    term_ = at.group.term();
    leads_since_ = at.now;
    batches_.clear();
  }
  return true;
}

void leader_admission::on_start(member_start start, time now) {
  auto& known = starts_[start.store];
  if (start.incarnation > known.start.incarnation) known = {std::move(start), now};
}

void leader_admission::on_batch(const proposal_batch& batch, const view& at) {
  if (!is_open(at)) return;
  auto& [run, number] = batches_[batch.store];
  if (run == batch.run && number >= batch.number) return;
  run = batch.run;
  number = batch.number;
  at.group.submit(member_table::command(batch), at.now);
}

std::optional<std::string> leader_admission::admit(const request& asked, const view& at) const {
  if (!at.group.can_change_replicas()) return std::nullopt;
  if (at.table.next_number().value > node_number_max)
    return "the cluster has had " + std::to_string(node_number_max + 1) + " members, and can admit no more";
  // The schema has the protocol of the oldest member, or is about to get it.
  if (const auto needed = std::max(at.table.common_protocol(), member_protocol_min);
      asked.start.protocol < needed)
    return "all members of the cluster run a newer version (protocol " + std::to_string(needed) +
           ") than this node (protocol " + std::to_string(asked.start.protocol) + "): upgrade this node";
  if (const auto& has = asked.start.master_keys;
      at.master_key && std::count(has.begin(), has.end(), *at.master_key) == 0)
    return missing_master_key("the cluster", *at.master_key, has).text;
  auto next = at.group.replicas();
  if (const auto* namesake = at.table.find(asked.start.name)) {
    const auto& old = namesake->start;
    if (asked.start.is_standby && !old.is_standby)
      return "the main site has a node with the name '" + old.name +
             "': give this standby another --node-name";
    // A session outlasts its process for a while, so only a fresh answer shows that the old store lives.
    const auto since = std::max(asked.since, leads_since_);
    if (old.store == at.group.leader() || at.group.heard_at(old.store) > since + roll_call_time / 2)
      return "the cluster has a running node with the name '" + old.name + "', at " + old.address +
             ": give this one another --node-name";
    const bool has_its_address = old.address == asked.start.address;
    const bool has_session = at.peers.contains(old.store);
    const bool is_gone = has_its_address ? !has_session || at.now - since >= roll_call_time
                                         : !has_session && at.now - since >= down_after_;
    if (!is_gone) return std::nullopt;
    next = replicas_without(std::move(next), old.store);
  }
  next.push_back({asked.start.store, false});
  at.group.change_replicas(std::move(next), member_table::command(asked.start), at.now);
  return std::nullopt;
}

std::vector<leader_admission::refusal> leader_admission::work(const view& at) {
  std::vector<refusal> refusals;
  if (!is_open(at)) return refusals;
  std::erase_if(starts_, [&at](const auto& one) {
    const auto* known = at.table.find(one.first);
    return known != nullptr ? known->start.incarnation >= one.second.start.incarnation
                            : at.table.was_removed(one.first);
  });
  for (auto& [store, asked] : starts_) {
    if (at.table.find(store) == nullptr) {
      if (auto why = admit(asked, at)) refusals.push_back({store, std::move(*why)});
    } else if (asked.submitted_in != term_ && at.group.can_submit()) {
      asked.submitted_in = term_;
      at.group.submit(member_table::command(asked.start), at.now);
    }
  }
  for (const auto& one : refusals) starts_.erase(one.to);
  promote_one(at);
  return refusals;
}

std::optional<std::string> leader_admission::on_remove(node_number who, const view& at) {
  const auto* leaving = at.table.find(who);
  if (!is_open(at) || !at.group.can_change_replicas() || leaving == nullptr) return std::nullopt;
  const auto& name = leaving->start.name;
  auto next = replicas_without(at.group.replicas(), leaving->start.store);
  if (next.empty()) return "'" + name + "' is the only member of its cluster, and cannot be removed";
  int surplus = 0;
  for (const auto& one : next) {
    if (one.votes) surplus += at.group.answers(one.store, at.now) ? 1 : -1;
  }
  if (surplus <= 0) {
    if (at.now - leads_since_ < roll_call_time) return std::nullopt;
    return "without '" + name +
           "' no majority of the cluster would be running: first start or forget the nodes that are down";
  }
  if (leaving->start.store == at.group.leader()) {
    at.group.hand_over(at.now);
  } else {
    at.group.change_replicas(std::move(next), {}, at.now);
  }
  return std::nullopt;
}

}  // namespace posthorn::cluster
