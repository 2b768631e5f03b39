#include "gateway/mqtt/client_ids.hpp"

#include "gateway/mqtt/client.hpp"

namespace posthorn::mqtt {

void client_ids::entry::notify() const {
  if (owner != nullptr) handle.post([to = owner] { to->ask_for_news(); });
}

void client_ids::take_over(const std::string& key, std::uint64_t epoch, const completion& done) {
  // While the actor has no leader, a client may reconnect any number of times.
  constexpr std::size_t successors_max = 16;
  for (auto [at, end] = entries_.equal_range(key); at != end; ++at) {
    auto& one = at->second;
    if (one.epoch > epoch) continue;
    if (one.successors.size() < successors_max) one.successors.push_back(done);
    if (one.owner != nullptr) one.handle.post([to = one.owner] { to->on_taken_over(); });
  }
}

std::uint64_t client_ids::claim(const std::string& key, client& owner, gateway::connection_handle handle,
                                const completion& done) {
  const std::lock_guard guard{mutex_};
  const auto epoch = hub_.next_stamp();
  take_over(key, epoch, done);
  entries_.emplace(key, entry{epoch, &owner, std::move(handle)});
  hub_.peers.announce({peer_change::verb::claim, {}, key, epoch});
  hub_.peers.await_announced(done);
  return epoch;
}

completion client_ids::release(const std::string& key, std::uint64_t epoch) {
  const auto find = [this, key, epoch] {
    const auto [first, end] = entries_.equal_range(key);
    const auto found =
        std::find_if(first, end, [epoch](const auto& one) { return one.second.epoch == epoch; });
    expects(found != end, "a claim is released once");
    return found;
  };
  const std::lock_guard guard{mutex_};
  find()->second.owner = nullptr;
  return when_all_done([this, weak = hub_.weak_from_this(), find] {
    const auto alive = weak.lock();
    if (!alive) return;
    const std::lock_guard again{mutex_};
    entries_.erase(find());
  });
}

void client_ids::on_remote_claim(const std::string& key, std::uint64_t epoch, const completion& done) {
  const std::lock_guard guard{mutex_};
  hub_.observe(epoch);
  take_over(key, epoch, done);
}

void client_ids::list(std::vector<peer_change>& into) {
  const std::lock_guard guard{mutex_};
  for (const auto& [key, one] : entries_) {
    if (one.owner != nullptr) into.push_back({peer_change::verb::claim, {}, key, one.epoch});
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
