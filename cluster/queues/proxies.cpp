#include "cluster/queues/proxies.hpp"

#include "broker/queues/clients/channel_limit.hpp"
#include "broker/queues/removed_queue.hpp"
#include "cluster/queues/call_translation.hpp"
#include "cluster/queues/guarded_forwarding.hpp"

#include <algorithm>
#include <type_traits>

namespace posthorn::cluster {

// --- to the queues ------------------------------------------------------------------------------------------------

template <class Request>
void proxies::answer_for(queue_port& to, const Request& request) const {
  const bool has_its_way = std::is_same_v<Request, cancel_consumer> || std::is_same_v<Request, share_limit>;
  const auto next = to.successor.load().lock();
  if (has_its_way || (next ? *next : to).is_closed()) return removed_queue{to.described}(request);
  if constexpr (requires { request.token; }) {
    // A transaction takes `not_found` for a queue that is gone with all that it had.
    const auto why =
        std::is_same_v<Request, await_erased> ? refusal::kind::resource_error : refusal::kind::not_found;
    refusal down{.why = why, .text = home_is_down(*to.remote_home, to), .is_unavailable = true};
    caf::anon_send(request.from, reply{request.token, std::move(down)});
  }
}

// Requests travel. An operator's orders do not: the management API carries them to the queue's home.
template <class Message>
void proxies::take(const port_ptr& to, Message& message) {
  if constexpr (requires { message.token; }) {
    if (!way_.network.is_up(*to->remote_home)) return answer_for(*to, message);
    auto sent = message;
    sent.token = ++last_token_;
    const auto& made = call(*to, message.from, std::move(sent));
    if (message.from) requests_.emplace(last_token_, open_request{made.client, message.token, to, message});
  } else {
    removed_queue{to->described + " on this node"}(message);
  }
}

void proxies::take(const port_ptr& to, publish_batch& message) {
  if (!way_.network.is_up(*to->remote_home))
    return removed_queue{to->described, true, to->origin->name}(message);
  const auto from = message.from;
  const auto& made = call(*to, from, std::move(message));
  if (from) clients_.at(made.client).homes[*to->remote_home].add(std::get<publish_batch>(made.what).messages);
}

// Nobody waits for events and copies of messages, so nothing else would bound them.
void proxies::take(const port_ptr& to, arrived& message) {
  if (way_.network.is_up(*to->remote_home) && way_.network.has_room(*to->remote_home, topic::queues)) {
    call(*to, {}, std::move(message));
  } else {
    way_.node.counters.unroutable->inc(static_cast<std::int64_t>(message.unstored.size()));
  }
}

void proxies::take(const port_ptr& to, answer_held& message) {
  if (message.empty()) return holders_.look_again(*to);
  // After its node was down, a queue may have given the same sequences to other messages.
  std::erase_if(message.answers,
                [&](const held_answer& answer) { return holders_.find(answer.holder) == nullptr; });
  for (const auto& answer : message.answers) {
    std::uint64_t count = 0;
    for (const auto& range : answer.which) count += range.last.value - range.first.value + 1;
    auto& holder = *holders_.find(answer.holder);
    holder.held -= std::min(holder.held, count);
    if (holder.limit) answered_.push_back({*to->remote_home, {{holder.limit->number()}, count}});
  }
  for (const auto& answer : message.answers) holders_.forget_if_idle(answer.holder);
  call(*to, {}, std::move(message));
}

void proxies::take(const port_ptr& to, release_holders& message) {
  for (const auto id : message.holders) holders_.forget(id);
  call(*to, {}, std::move(message));
}

void proxies::forward(std::vector<proxied_message>& messages) {
  const auto take_any = [this](proxied_message& one) {
    std::visit([&](auto& message) { this->take(one.to, message); }, one.what);
  };
  guarded_forwarding guarded;
  for (auto& one : messages) guarded.forward(one, take_any);
  send_gathered();
  guarded.finish();
}

queue_call& proxies::call(queue_port& to, const connection_actor& from, call_message what) {
  const client_key key{from ? from.id() : 0};
  if (from) {
    const auto [found, is_new] = clients_.try_emplace(key);
    found->second.homes.try_emplace(*to.remote_home);
    if (is_new) {
      found->second.handle = from;
      // The links outlive every actor, and run nothing once this is gone.
      from->attach_functor(
          [this, &network = way_.network, key] { network.post([this, key] { on_gone(key); }); });
    }
  }
  return std::get<queue_call>(gathered_[*to.remote_home].emplace_back(call_to(to, std::move(what), key)));
}

void proxies::send_gathered() {
  for (const auto& [home, answered] : std::exchange(answered_, {})) gathered_[home].emplace_back(answered);
  for (auto& [home, items] : gathered_) {
    if (!items.empty()) way_.send(home, std::exchange(items, {}));
  }
}

void proxies::on_gone(client_key key) {
  const auto found = clients_.find(key);
  if (found == clients_.end()) return;
  const auto gone = std::move(found->second);
  clients_.erase(found);
  for (const auto& [home, unsettled] : gone.homes) way_.send_one(home, client_gone{key});
  holders_.forget_client(gone.handle);
  std::erase_if(requests_, [key](const auto& open) { return open.second.client == key; });
}

// --- from the queues ----------------------------------------------------------------------------------------------

void proxies::on(node_number from, client_news& news) {
  const auto found = clients_.find(news.client);
  if (found == clients_.end()) return;
  shift_expiries(news.what, -way_.node.clock.cluster_ahead());
  if (auto* some = std::get_if<deliver>(&news.what)) {
    holders_.let_through(some->deliveries);
  } else if (const auto* told = std::get_if<settled>(&news.what)) {
    for (const auto& one : told->settlements) found->second.homes[from].settle(one);
  } else if (const auto* cancelled = std::get_if<consumer_cancelled>(&news.what)) {
    if (cancelled->is_lost) holders_.forget(cancelled->consumer);
    end_consumer(cancelled->consumer);
  } else if (!on_reply(std::get<reply>(news.what))) {
    return;
  }
  std::visit([&](auto& message) { caf::anon_send(found->second.handle, std::move(message)); }, news.what);
}

bool proxies::on_reply(reply& answer) {
  const auto open = requests_.extract(answer.token);
  if (open.empty()) return false;
  const auto& [key, token, to, what] = open.mapped();
  answer.token = token;
  if (std::holds_alternative<refusal>(answer.what)) return true;
  if (const auto* wish = std::get_if<consume>(&what)) {
    auto& holder = holders_.enter(wish->consumer.id, wish->from, to);
    holder.consumes = true;
    holder.acknowledges = wish->consumer.acknowledges;
    holder.limit = wish->limit;
  } else if (const auto* fetch = std::get_if<fetch_message>(&what)) {
    const auto* got = std::get_if<fetched>(&answer.what);
    if (fetch->acknowledges && got != nullptr && got->message)
      ++holders_.enter(fetch->holder, fetch->from, to).held;
  } else if (const auto* cancel = std::get_if<cancel_consumer>(&what)) {
    end_consumer(cancel->consumer);
  } else if (const auto* shared = std::get_if<share_limit>(&what)) {
    for (const auto id : shared->consumers) {
      auto* holder = holders_.find(id);
      if (holder == nullptr) continue;
      holder->limit = shared->limit;
      shared->limit->enter(holder->held);
    }
  }
  return true;
}

// Deliveries that still wait for room in its channel's limit go back.
void proxies::end_consumer(consumer_id id) {
  auto* holder = holders_.find(id);
  if (holder == nullptr) return;
  holder->consumes = false;
  auto unsent = holders_.take_waiting(id);
  if (unsent.empty()) return holders_.forget_if_idle(id);
  holder->held += unsent.size();
  answer_held back{{{id, outcome::released, std::move(unsent)}}, {}};
  take(port_ptr{holder->queue}, back);
  send_gathered();
}

void proxies::on_down(node_number node) {
  for (auto& [key, one] : clients_) {
    auto lost = one.homes.extract(node);
    if (lost.empty()) continue;
    settled refusals{lost.mapped().refuse_all()};
    if (!refusals.settlements.empty()) caf::anon_send(one.handle, std::move(refusals));
  }
  std::erase_if(requests_, [&](const auto& open) {
    auto& to = *open.second.to;
    if (to.remote_home != node) return false;
    std::visit([&](const auto& request) { this->answer_for(to, request); }, open.second.what);
    return true;
  });
  holders_.lose_node(node);
}

}  // namespace posthorn::cluster
