#include "cluster/groups/replica_repair.hpp"

#include "base/backoff.hpp"

#include <algorithm>
#include <string>
#include <utility>

namespace posthorn::cluster {
namespace {

// A leader checks its replica again after this time if another one is still damaged.
constexpr std::chrono::seconds help_interval{5};
// The pause between two refills doubles from a second up to this limit, in case refilling does not help.
constexpr std::chrono::seconds refill_pause_max{65'536};

std::string check_in_words(const replica_check& check) {
  return std::to_string(check.messages) + " messages and the checksum " + std::to_string(check.hash);
}

}  // namespace

void replica_repair::on_tick(const replica_set& replicas, bool leads) {
  auto& nodes = node_.nodes;
  if (!leads || nodes.is_damaged(nodes.self(), group_) || nodes.awake_time() < help_at_) return;
  const auto waits = [&](const replica& one) { return nodes.is_damaged(one.store, group_); };
  if (std::none_of(replicas.begin(), replicas.end(), waits)) return;
  help_at_ = nodes.awake_time() + help_interval;
  node_.store.check(group_, true);
}

void replica_repair::on_own_check(const replica_check& check, const replica_set& replicas) {
  if (node_.nodes.is_damaged(node_.nodes.self(), group_)) return;
  // A long check is not repeated at once.
  help_at_ = std::max(help_at_, node_.nodes.awake_time() + std::chrono::seconds{1});
  own_ = check;
  node_.nodes.tell_check(check);
  compare(replicas);
}

bool replica_repair::on_check(store_id from, const replica_check& check, const replica_set& replicas,
                              store_id leader) {
  auto& nodes = node_.nodes;
  if (!is_among(replicas, from)) return false;
  if (nodes.is_damaged(nodes.self(), group_)) {
    if (from != leader || nodes.is_damaged(from, group_) || nodes.awake_time() < refill_at_) return false;
    refill_at_ =
        nodes.awake_time() + backoff_delay(std::chrono::seconds{1}, refill_count_++, refill_pause_max);
    own_ = {};
    return true;
  }
  others_[from] = check;
  // The group is idle, so a check of this replica can be compared.
  if (check.index != 0 && check.index != own_.index && check.index == node_.store.stored_index(group_))
    node_.store.check(group_, false);
  compare(replicas);
  return false;
}

void replica_repair::compare(const replica_set& replicas) {
  std::erase_if(others_, [&](const auto& one) { return !is_among(replicas, one.first); });
  if (own_.index == 0) return;
  const auto voter_count =
      std::count_if(replicas.begin(), replicas.end(), [](const replica& one) { return one.votes; });
  for (const auto& other : others_) {
    const auto& its = other.second;
    if (its.index != own_.index || its == own_) continue;
    const auto agreeing = std::count_if(others_.begin(), others_.end(), [&](const auto& one) {
      return one.second == its && votes_in(replicas, one.first);
    });
    const auto difference = "at index " + std::to_string(own_.index) + " it has " + check_in_words(own_) +
                            ", and that of node '" + node_.nodes.name_of(other.first) + "' has " +
                            check_in_words(its);
    if (agreeing >= 2 && 2 * agreeing > voter_count) return node_.store.mark_damaged(group_, difference);
    if (std::exchange(reported_index_, own_.index) != own_.index)
      node_.say(severity::warning, group_, "this node's replica differs from another: " + difference);
  }
}

}  // namespace posthorn::cluster
