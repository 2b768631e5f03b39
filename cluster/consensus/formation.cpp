#include "cluster/consensus/formation.hpp"

#include <algorithm>
#include <set>
#include <tuple>

namespace posthorn::cluster {

formation::formation(const store_standing& self, const std::vector<std::string>& list, bool has_content,
                     bool is_standby, std::size_t expected_count)
    : self_(self.store),
      name_(self.name),
      is_standby_(is_standby),
      expected_count_(expected_count),
      status_{.has_content = has_content,
              .round = self.incarnation << 32U,
              .promised_to = self.promised_to,
              .promised_round = self.promised_round} {
  for (const auto& address : list) list_[address] = {};
}

void formation::on_discovered(const std::vector<std::string>& addresses) {
  auto before = std::exchange(found_, {});
  for (const auto& address : addresses) found_[address] = before[address];
}

void formation::make_list() {
  list_.clear();
  std::set<store_id> counted;
  const auto add = [&](std::string address, store_id store) {
    if (store != store_id{} && !counted.insert(store).second) return;
    while (!list_.emplace(address, store).second) address += ' ';
  };
  std::set<std::string_view> of_peers;
  for (const auto& [store, other] : peers_) {
    // One that has not found itself in a source may be a standby, which never promises.
    if (!other.status.is_listed && !other.status.has_content && other.cluster == cluster_id{}) continue;
    add(other.address, store);
    of_peers.insert(other.address);
  }
  for (const auto& [address, store] : found_) {
    if (store == self_ || !of_peers.contains(address)) add(address, store);
  }
  add({}, self_);
}

void formation::on_dialed(const std::string& address, store_id store) {
  auto& addresses = expected_count_ != 0 ? found_ : list_;
  const auto found = addresses.find(address);
  if (found == addresses.end()) return;
  found->second = store;
  if (store == self_ && !is_standby_) status_.is_listed = true;
}

void formation::on_status(const node_identity& from, const formation_status& status) {
  auto& known = peers_[from.store];
  known.name = from.name;
  known.address = from.address;
  if (status.round >= known.status.round) known.status = status;
}

void formation::on_cluster(const node_identity& from, cluster_id cluster) {
  peers_[from.store] = {from.name, cluster, {}, from.address};
}

const formation::peer* formation::peer_at(store_id store) const {
  const auto found = peers_.find(store);
  return found == peers_.end() ? nullptr : &found->second;
}

std::optional<error> formation::look_for_cluster() {
  for (const auto& [address, store] : list_) {
    const auto* other = peer_at(store);
    if (other == nullptr) continue;
    if (other->cluster != cluster_id{}) joins_ = other->cluster;
    if (!status_.has_content) continue;
    const auto who = "'" + other->name + "' at " + address;
    if (other->cluster != cluster_id{})
      return refused("this node has queues, messages or users of its own, and " + who +
                     " already belongs to a cluster. Only an empty node can join: start this one with an "
                     "empty data directory, or start it first and the others with empty ones");
    if (other->status.has_content)
      return refused(
          "both this node and " + who +
          " have queues, messages or users of their own. Only one node can bring its data into a cluster: "
          "start all others with empty data directories");
  }
  return std::nullopt;
}

std::size_t formation::present_count() const {
  std::size_t count = 0;
  for (const auto& [address, store] : list_) {
    if (store == self_ || peers_.contains(store)) ++count;
  }
  return count;
}

std::size_t formation::promise_count() const {
  std::size_t count = 0;
  for (const auto& [address, store] : list_) {
    const auto* other = peer_at(store);
    if (store == self_ || (other != nullptr && other->status.promised_to == self_ &&
                           other->status.promised_round == status_.round))
      ++count;
  }
  return count;
}

// A store with content comes first, and then the lowest name.
store_id formation::best_candidate() const {
  using rank = std::tuple<bool, std::string_view, store_id>;
  std::vector<rank> ranks;
  const auto consider = [&ranks](store_id store, std::string_view name, const formation_status& status) {
    if (status.has_content || (status.is_listed && status.promised_to == store_id{}))
      ranks.emplace_back(!status.has_content, name, store);
  };
  consider(self_, name_, status_);
  for (const auto& [address, store] : list_) {
    if (const auto* other = peer_at(store)) consider(store, other->name, other->status);
  }
  return ranks.empty() ? store_id{} : std::get<store_id>(*std::min_element(ranks.begin(), ranks.end()));
}

bool formation::is_promise_void() const {
  if (const auto* candidate = peer_at(status_.promised_to))
    return candidate->cluster == cluster_id{} && candidate->status.round > status_.promised_round;
  // The whole list is here and has no cluster, so the candidate's disk was wiped before anything came of it.
  return present_count() == whole_count();
}

void formation::set_standing(bool stands) {
  if (status_.stands && !stands) ++status_.round;
  status_.stands = stands;
}

formation::decision formation::decide(std::chrono::milliseconds now) {
  if (is_standby_ && (list_.empty() || status_.has_content))
    return {.failure = refused("a standby must start with an empty data directory, and --cluster-nodes must "
                               "list nodes of the main site")};
  if (expected_count_ != 0) make_list();
  if (list_.empty()) return {.founds = true};
  if (auto failure = look_for_cluster()) return {.failure = std::move(failure)};
  if (joins_ != cluster_id{}) {
    set_standing(false);
    return {.joins = joins_};
  }
  if (is_standby_) return {};
  if (status_.promised_to != store_id{}) {
    if (!is_promise_void()) return {};
    status_.promised_to = {};
    status_.promised_round = 0;
  }
  const auto present = present_count();
  if (present <= whole_count() / 2) {
    majority_since_.reset();
  } else if (!majority_since_) {
    majority_since_ = now;
  }
  const auto wait_max = expected_count_ != 0 ? grace_of_discovery : grace;
  const bool has_waited = present == whole_count() || (majority_since_ && now - *majority_since_ >= wait_max);
  const auto best = best_candidate();
  set_standing(best == self_ && status_.is_listed && has_waited);
  if (const auto* other = peer_at(best); other != nullptr && other->status.stands) {
    status_.promised_to = best;
    status_.promised_round = other->status.round;
  }
  return {.founds = status_.stands && promise_count() > whole_count() / 2};
}

std::string formation::obstacle() const {
  if (joins_ != cluster_id{})
    return "the cluster has not admitted it yet, which needs a majority of its members";
  std::string absent;
  for (const auto& [address, store] : list_) {
    if (store != self_ && !peers_.contains(store)) absent += (absent.empty() ? "" : ", ") + address;
  }
  if (expected_count_ != 0) {
    const bool awaits_candidate = status_.promised_to != store_id{} && !peers_.contains(status_.promised_to);
    return std::to_string(present_count()) + " of " + std::to_string(whole_count()) +
           " nodes are present, and more than half are required (--cluster-expected-nodes)" +
           (status_.is_listed ? "" : "; discovery has not found this node itself") +
           (awaits_candidate ? "; a node that may have founded the cluster must return or be replaced" : "") +
           (absent.empty() ? "" : "; no response from " + absent);
  }
  if (absent.empty()) return "no listed node has founded one; check that all have the same --cluster-nodes";
  if (status_.promised_to != store_id{} && !peers_.contains(status_.promised_to))
    return "a node that may have founded the cluster must return; no response from " + absent;
  return "no response from " + absent;
}

}  // namespace posthorn::cluster
