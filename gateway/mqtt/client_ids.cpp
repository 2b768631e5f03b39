#include "gateway/mqtt/client_ids.hpp"

#include "gateway/mqtt/client.hpp"

namespace posthorn::mqtt {

void client_ids::entry::notify() const {
  if (owner != nullptr) handle.post([to = owner] { to->ask_for_news(); });
}

void client_ids::entry::reject() const {
  if (owner != nullptr) handle.post([to = owner] { to->on_foreign_id(); });
}

client_ids::entry_map::iterator client_ids::find(const std::string& key, std::uint64_t epoch) {
  const auto [first, end] = entries_.equal_range(key);
  const auto found = std::find_if(first, end, [epoch](const auto& one) { return one.second.epoch == epoch; });
  return found == end ? entries_.end() : found;
}

bool client_ids::take_over(const peer_change& claim, const completion& done) {
  // While the actor has no leader, a client may reconnect any number of times.
  constexpr std::size_t successors_max = 16;
  bool is_granted = true;
  for (auto [at, end] = entries_.equal_range(claim.text); at != end; ++at) {
    auto& one = at->second;
    if (one.epoch > claim.number) continue;
    if (one.owner != nullptr && are_different_users(one.account, claim.account)) {
      is_granted = is_granted && !one.is_accepted;
      continue;
    }
    if (one.successors.size() < successors_max) one.successors.push_back(done);
    if (one.owner != nullptr) one.handle.post([to = one.owner] { to->on_taken_over(); });
  }
  return is_granted;
}

std::uint64_t client_ids::claim(const std::string& key, std::string account, client& owner,
                                gateway::connection_handle handle, const completion& done) {
  const std::lock_guard guard{mutex_};
  const auto epoch = hub_.next_stamp();
  peer_change change{peer_change::verb::claim, {}, key, epoch, account};
  const bool is_granted = take_over(change, done);
  const auto added = entries_.emplace(key, entry{epoch, &owner, std::move(handle), std::move(account)});
  if (is_granted) {
    hub_.peers.announce(std::move(change), done);
  } else {
    added->second.reject();
  }
  return epoch;
}

void client_ids::accept(const std::string& key, std::uint64_t epoch) {
  const std::lock_guard guard{mutex_};
  if (const auto found = find(key, epoch); found != entries_.end()) found->second.is_accepted = true;
}

completion client_ids::release(const std::string& key, std::uint64_t epoch) {
  const auto own = [this, key, epoch] {
    const auto found = find(key, epoch);
    expects(found != entries_.end(), "a claim is released once");
    return found;
  };
  const std::lock_guard guard{mutex_};
  own()->second.owner = nullptr;
  return when_all_done([this, weak = hub_.weak_from_this(), own] {
    const auto alive = weak.lock();
    if (!alive) return;
    const std::lock_guard again{mutex_};
    entries_.erase(own());
  });
}

void client_ids::on_remote_claim(const peer_change& claim, const completion& done) {
  const std::lock_guard guard{mutex_};
  hub_.observe(claim.number);
  if (take_over(claim, done)) return;
  hub_.peers.announce({peer_change::verb::reject, {}, claim.text, claim.number}, done);
}

void client_ids::on_remote_rejection(const peer_change& claim) {
  const std::lock_guard guard{mutex_};
  if (const auto found = find(claim.text, claim.number); found != entries_.end()) found->second.reject();
}

void client_ids::list(std::vector<peer_change>& into) {
  const std::lock_guard guard{mutex_};
  for (const auto& [key, one] : entries_) {
    if (one.owner != nullptr) into.push_back({peer_change::verb::claim, {}, key, one.epoch, one.account});
  }
}

void client_ids::notify(const std::string& key) {
  const std::lock_guard guard{mutex_};
  for (auto [at, end] = entries_.equal_range(key); at != end; ++at) at->second.notify();
}

void client_ids::notify_all() {
  const std::lock_guard guard{mutex_};
  for (const auto& [key, one] : entries_) one.notify();
}

}  // namespace posthorn::mqtt
