#include "durable/workers/dispatcher/hub_state.hpp"

#include <algorithm>

namespace posthorn::workers {

void hub_state::set_services(const service_map& stored) {
  releases.set_services(stored);
  tasks.on_releases_changed();
  std::erase_if(out.counters, [&stored](const auto& one) { return !stored.contains(one.first); });
  for (const auto& [name, service] : stored) out.counters.try_emplace(name);
}

void hub_state::on_peer_up(node_number peer) {
  if (!peers_.insert(peer).second) return;
  if (contacted_.contains(peer)) out.send(peer, {hub_verb::reset});
  pool.offer_all(peer);
  releases.on_peer_up(peer);
}

void hub_state::on_peer_down(node_number peer) {
  peers_.erase(peer);
  forget(peer);
  out.to_others.erase(peer);
}

void hub_state::on_links_ended() {
  while (!peers_.empty()) on_peer_down(*peers_.begin());
}

void hub_state::on_peer_message(node_number from, hub_message message) {
  on_peer_up(from);
  contacted_.insert(from);
  const auto verb = message.verb;
  if ((verb == hub_verb::start || verb == hub_verb::value || verb == hub_verb::output) &&
      message.content.head.empty())
    out.deferrable.warnings.emplace_back(
        "a task fails: another node has relayed an item that is too large or invalid");
  if (verb == hub_verb::offer) pool.on_home_offer(message.worker);
  if (verb == hub_verb::gone) {
    // The tasks of its direct connection end first, and share the blame.
    pool.on_home_gone(message.worker, fields{message.content}.flag("lost"));
    deliver_own_messages();
  }
  deliver(from, std::move(message));
}

worker_id hub_state::attach_direct(worker_info info, std::shared_ptr<worker_connection> connection) {
  const auto id = info.joins;
  const auto [offer, home] = tasks.find_offer(id, info.join_key);
  // Claims name a kind by its position.
  if (offer == nullptr ||
      !std::ranges::equal(offer->kinds, info.manifest->kinds,
                          [](const auto& one, const auto& other) { return one.name == other.name; }))
    return 0;
  return pool.attach_direct(home, std::move(info), std::move(connection)) ? id : 0;
}

void hub_state::deliver(node_number from, hub_message message) {
  switch (message.verb) {
    case hub_verb::claim:
    case hub_verb::start:
    case hub_verb::value:
    case hub_verb::abort:
    case hub_verb::usage:
    case hub_verb::loan:
    case hub_verb::release: return pool.on_message(from, std::move(message));
    case hub_verb::retired: releases.on_retired(message.content); return tasks.on_releases_changed();
    case hub_verb::reset: forget(from); return pool.offer_all(from);
    default: return tasks.on_message(from, std::move(message));
  }
}

void hub_state::deliver_own_messages() {
  while (!out.to_self.empty()) {
    auto next = std::move(out.to_self.front());
    out.to_self.pop_front();
    deliver(out.self, std::move(next));
  }
}

void hub_state::forget(node_number peer) {
  pool.on_node_lost(peer);
  deliver_own_messages();
  tasks.on_node_lost(peer);
}

void hub_state::on_time(bool sees_all_workers) {
  if (releases.on_time(sees_all_workers)) tasks.on_releases_changed();
  tasks.on_time();
  pool.on_time();
}

std::int64_t hub_state::next_due() const {
  return std::min({releases.next_due(), tasks.next_due(), pool.next_due()});
}

void hub_state::settle() {
  do {
    deliver_own_messages();
    tasks.send_claims();
  } while (!out.to_self.empty());
  for (const auto& [peer, messages] : out.to_others) contacted_.insert(peer);
}

}  // namespace posthorn::workers
