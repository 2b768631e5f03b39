#include "cluster/queues/remote_holders.hpp"

#include "broker/queues/clients/channel_limit.hpp"

#include <algorithm>

namespace posthorn::cluster {

remote_holders::holder& remote_holders::enter(consumer_id id, const connection_actor& client,
                                              const std::shared_ptr<queue_port>& queue) {
  by_client_[client.id()].insert(id);
  return holders_.try_emplace(id, holder{client, queue}).first->second;
}

remote_holders::holder* remote_holders::find(consumer_id id) {
  const auto found = holders_.find(id);
  return found == holders_.end() ? nullptr : &found->second;
}

void remote_holders::forget(consumer_id id) {
  const auto* found = find(id);
  if (found == nullptr) return;
  (void)take_waiting(id);
  const auto siblings = by_client_.find(found->client.id());
  siblings->second.erase(id);
  if (siblings->second.empty()) by_client_.erase(siblings);
  holders_.erase(id);
}

void remote_holders::forget_if_idle(consumer_id id) {
  if (const auto* found = find(id); found != nullptr && !found->consumes && found->held == 0) forget(id);
}

void remote_holders::forget_client(const connection_actor& client) {
  const auto found = by_client_.find(client.id());
  if (found == by_client_.end()) return;
  const std::vector<consumer_id> all{found->second.begin(), found->second.end()};
  for (const auto id : all) forget(id);
}

void remote_holders::lose_node(node_number node) {
  std::vector<consumer_id> lost;
  for (const auto& [id, one] : holders_) {
    if (one.queue->remote_home != node) continue;
    caf::anon_send(one.client, consumer_cancelled{id, false, true});
    lost.push_back(id);
  }
  for (const auto id : lost) forget(id);
}

void remote_holders::let_through(std::vector<delivery>& deliveries) {
  consumer_id last{};
  holder* to = nullptr;
  std::erase_if(deliveries, [&](const delivery& one) {
    if (std::exchange(last, one.to) != one.to) to = find(one.to);
    if (to == nullptr) return true;  // its channel is closed, and the queue will hear of that
    if (to->limit && (!to->waiting.empty() || to->limit->take(*to->queue, 1) == 0)) {
      if (to->waiting.empty()) waiting_.emplace(to->queue->id, one.to);
      to->waiting.push_back(one);
      return true;
    }
    if (to->acknowledges) ++to->held;
    return false;
  });
}

void remote_holders::look_again(const queue_port& queue, const std::shared_ptr<delivery_lease>& permit) {
  const auto [first, last] = waiting_.equal_range(queue.id);
  const std::vector<std::pair<mailbox_id, consumer_id>> all{first, last};
  waiting_.erase(first, last);
  for (const auto& [mailbox, id] : all) {
    auto& to = holders_.at(id);
    deliver some{std::exchange(to.waiting, {}), permit};
    let_through(some.deliveries);
    if (!some.deliveries.empty()) caf::anon_send(to.client, std::move(some));
  }
}

std::vector<sequence_range> remote_holders::take_waiting(consumer_id id) {
  auto& of = holders_.at(id);
  std::vector<sequence_range> out;
  for (const auto& one : std::exchange(of.waiting, {})) out.push_back({one.at, one.at});
  if (out.empty()) return out;
  const auto [first, last] = waiting_.equal_range(of.queue->id);
  waiting_.erase(std::find_if(first, last, [id](const auto& entry) { return entry.second == id; }));
  // The queue leaves the limit's row, and enters it again if something waits for another of its consumers.
  of.limit->give_back(*of.queue, 0);
  of.queue->post(answer_held{});
  return out;
}

}  // namespace posthorn::cluster
