#include "gateway/kafka/peers.hpp"

#include "gateway/kafka/hub.hpp"

namespace posthorn::kafka {

// The numbers begin at random, so that a late reply to this node's previous run matches no request.
peer_set::peer_set(hub& shared) : hub_{shared}, last_number_{random_62_bits()} {}

void peer_set::start(peer_hello own) {
  own_ = std::move(own);
  on_hello(hub_.node.number, own_);
  if (hub_.links == nullptr) return;
  hub_.links->listen(
      {[this](node_number node) {
         send(node, {0, peer_hello{own_.plain, own_.tls, own_.rack, true}});
       },
       [this](node_number node) { on_down(node); },
       [this](node_number from, std::span<const std::byte> head, std::vector<envelope_ptr> envelopes) {
         on_frame(from, decode_peer_frame(head, std::move(envelopes)).value());
       }});
}

void peer_set::stop() {
  if (hub_.links != nullptr) hub_.links->listen({});
  const auto last = running();
  for (const auto& [node, hello] : *last) {
    if (node != hub_.node.number) send(node, {0, peer_goodbye{}});
    on_down(node);
  }
}

std::shared_ptr<const peer_set::directory> peer_set::running() const {
  const std::lock_guard guard{mutex_};
  return running_;
}

peer_set::directory peer_set::known() const {
  std::unique_lock held{mutex_};
  auto all = known_;
  held.unlock();
  std::erase_if(all, [&node = hub_.node](const auto& one) {
    return one.first != node.number && node.others->name_of(one.first).empty();
  });
  return all;
}

void peer_set::send(node_number to, peer_frame frame) {
  if (to == hub_.node.number) return on_frame(to, std::move(frame));
  auto encoded = encode_peer_frame(std::move(frame));
  hub_.links->send(to, std::move(encoded.head), std::move(encoded.envelopes));
}

void peer_set::ask(node_number node, peer_partition_call request,
                   std::function<void(partition_answer)> then) {
  const auto* const fetch = std::get_if<fetch_batches>(&request.request);
  const auto on_growth = fetch != nullptr ? fetch->on_growth : watcher{};
  const bool writes = std::holds_alternative<append_batch>(request.request) ||
                      std::holds_alternative<delete_before>(request.request);
  const auto on_reply = [then, writes](peer_frame* reply) {
    if (auto* const answer = reply != nullptr ? std::get_if<partition_answer>(&reply->body) : nullptr)
      return then(std::move(*answer));
    then({writes ? error_code::request_timed_out : error_code::not_leader});
  };
  if (!submit(node, {0, std::move(request)}, on_reply, on_growth)) then({error_code::not_leader});
}

void peer_set::ask(node_number node, peer_request request, std::function<void(peer_response)> then) {
  const auto on_reply = [then](peer_frame* reply) {
    auto* const response = reply != nullptr ? std::get_if<peer_response>(&reply->body) : nullptr;
    then(response != nullptr ? std::move(*response) : peer_response{});
  };
  if (!submit(node, {0, std::move(request)}, on_reply, {})) then({});
}

bool peer_set::submit(node_number to, peer_frame frame, reply_callback then, const watcher& on_growth) {
  std::unique_lock held{mutex_};
  if (!running_->contains(to)) return false;
  auto& open = open_[to];
  frame.number = ++last_number_;
  open.replies.emplace(frame.number, std::move(then));
  if (!on_growth.expired()) open.watchers.emplace(frame.number, on_growth);
  auto ended = sweep(open);
  held.unlock();
  send(to, std::move(frame));
  if (!ended.numbers.empty()) send(to, {0, std::move(ended)});
  return true;
}

peer_unwatch peer_set::sweep(open_requests& of) {
  peer_unwatch ended;
  if (of.watchers.size() < of.sweep_size) return ended;
  for (const auto& [number, one] : of.watchers) {
    if (one.expired()) ended.numbers.push_back(number);
  }
  for (const auto number : ended.numbers) of.watchers.erase(number);
  of.sweep_size = std::max(sweep_size_min, 2 * of.watchers.size());
  return ended;
}

void peer_set::on_frame(node_number from, peer_frame frame) {
  const auto& body = frame.body;
  const auto take = [&](auto table) {
    const std::lock_guard guard{mutex_};
    return (open_[from].*table).extract(frame.number);
  };
  if (const auto* const hello = std::get_if<peer_hello>(&body)) {
    on_hello(from, *hello);
  } else if (std::holds_alternative<peer_goodbye>(body)) {
    on_down(from);
  } else if (std::holds_alternative<peer_growth>(body)) {
    const auto found = take(&open_requests::watchers);
    if (const auto wake = found ? found.mapped().lock() : nullptr) (*wake)();
  } else if (std::holds_alternative<partition_answer>(body) || std::holds_alternative<peer_response>(body)) {
    if (const auto found = take(&open_requests::replies)) found.mapped()(&frame);
  } else {
    hub_.service.post(from, std::move(frame));
  }
}

void peer_set::on_hello(node_number from, const peer_hello& hello) {
  if (hello.wants_reply) send(from, {0, own_});
  const std::lock_guard guard{mutex_};
  auto next = std::make_shared<directory>(*running_);
  (*next)[from] = known_[from] = hello;
  running_ = std::move(next);
}

void peer_set::on_down(node_number node) {
  std::unique_lock held{mutex_};
  auto next = std::make_shared<directory>(*running_);
  next->erase(node);
  running_ = std::move(next);
  const auto lost = open_.extract(node);
  held.unlock();
  hub_.service.post(node, {0, peer_goodbye{}});
  if (!lost) return;
  for (const auto& [number, then] : lost.mapped().replies) then(nullptr);
  for (const auto& [number, one] : lost.mapped().watchers) {
    if (const auto wake = one.lock()) (*wake)();
  }
}

}  // namespace posthorn::kafka
