#include "gateway/mqtt/peer_gateways.hpp"

#include "broker/interfaces/metadata_log.hpp"
#include "broker/interfaces/other_nodes.hpp"
#include "gateway/mqtt/hub.hpp"

namespace posthorn::mqtt {

peer_gateways::peer_gateways(hub& shared)
    : hub_{shared},
      links_{shared.node.others != nullptr ? shared.node.others->gateways() : nullptr},
      started_at_{shared.node.now()} {}

void peer_gateways::start() {
  if (links_ == nullptr) return;
  links_->listen(
      {[this](node_number node) { on_up(node); }, [this](node_number node) { on_down(node); },
       [this](node_number from, std::span<const std::byte> head, std::vector<envelope_ptr> messages) {
         on_frame(from, decode_record<peer_frame>(head), std::move(messages));
       }});
}

void peer_gateways::stop() {
  if (links_ == nullptr) return;
  links_->listen({});
  const std::lock_guard guard{mutex_};
  for (auto& [node, one] : peers_) {
    send(node, {peer_frame::verb::goodbye});
    one.follows = false;
    one.unanswered.clear();
  }
}

void peer_gateways::send(node_number to, const peer_frame& frame, std::vector<envelope_ptr> messages) {
  links_->send(to, encode_record(frame), std::move(messages));
}

void peer_gateways::announce(peer_change change) {
  if (links_ == nullptr) return;
  const std::lock_guard guard{mutex_};
  flush_soon();
  changes_.push_back(std::move(change));
}

void peer_gateways::announce(peer_change change, const completion& done) {
  if (links_ == nullptr) return;
  const std::lock_guard guard{mutex_};
  flush_soon();
  changes_.push_back(std::move(change));
  waiting_.push_back(done);
}

void peer_gateways::await_announced(const completion& done) {
  if (links_ == nullptr) return;
  const std::lock_guard guard{mutex_};
  flush_soon();
  waiting_.push_back(done);
}

void peer_gateways::flush_soon() {
  if (changes_.empty() && waiting_.empty()) hub_.threads.front().mailbox->post([this] { flush(); });
}

void peer_gateways::flush() {
  const std::lock_guard guard{mutex_};
  const peer_frame frame{peer_frame::verb::changes, ++last_number_, {}, std::exchange(changes_, {})};
  const auto done = std::make_shared<std::vector<completion>>(std::exchange(waiting_, {}));
  for (auto& [node, one] : peers_) {
    if (!one.follows) continue;
    one.unanswered.emplace(frame.number, done);
    send(node, frame);
  }
}

void peer_gateways::forward(node_number to, const std::string& vhost, std::vector<envelope_ptr> messages,
                            const completion& done) {
  const std::lock_guard guard{mutex_};
  auto& one = peers_[to];
  if (!one.is_up) return;
  one.unanswered.emplace(++last_number_, done);
  send(to, {peer_frame::verb::messages, last_number_, vhost}, std::move(messages));
}

void peer_gateways::send_state(node_number to) {
  peer_frame frame{peer_frame::verb::state, hub_.run};
  hub_.routes.list(frame.changes);
  hub_.clients.list(frame.changes);
  send(to, frame);
}

void peer_gateways::on_frame(node_number from, const peer_frame& frame, std::vector<envelope_ptr> messages) {
  using verb = peer_frame::verb;
  const auto answer_later = [&] {
    return when_all_done([weak = hub_.weak_from_this(), from, number = frame.number] {
      if (const auto alive = weak.lock()) alive->peers.send(from, {verb::done, number});
    });
  };
  switch (frame.what) {
    case verb::hello: send(from, {verb::hello_too}); [[fallthrough]];
    case verb::hello_too: {
      const std::lock_guard guard{mutex_};
      peers_[from].follows = true;
      return hub_.threads.front().mailbox->post([this, from] { send_state(from); });
    }
    case verb::state: return on_state(from, frame);
    case verb::changes:
      hub_.routes.follow(from, frame.changes, /*replaces=*/false);
      return apply_claims(frame, answer_later());
    case verb::messages:
      return hub_.routes.dispatch(frame.vhost, messages, answer_later(), /*is_from_peer=*/true);
    case verb::done: {
      const std::lock_guard guard{mutex_};
      peers_[from].unanswered.erase(frame.number);
      return;
    }
    case verb::goodbye: return on_down(from, /*says_goodbye=*/true);
  }
}

void peer_gateways::on_state(node_number from, const peer_frame& frame) {
  std::unique_lock held{mutex_};
  auto& one = peers_[from];
  const bool was_cut_off = !one.is_up && one.run == frame.number;
  one.is_up = true;
  one.has_said_goodbye = false;
  one.run = frame.number;
  held.unlock();
  hub_.routes.follow(from, frame.changes, /*replaces=*/true);
  apply_claims(frame, nullptr);
  // The other side of the partition may have counted our connections as lost.
  if (was_cut_off) hub_.clients.notify_all();
}

void peer_gateways::apply_claims(const peer_frame& frame, const completion& done) {
  for (const auto& one : frame.changes) {
    if (one.what == peer_change::verb::claim) hub_.clients.on_remote_claim(one, done);
    if (one.what == peer_change::verb::reject) hub_.clients.on_remote_rejection(one);
  }
}

void peer_gateways::on_up(node_number node) {
  send(node, {peer_frame::verb::hello});
  const std::lock_guard guard{mutex_};
  peers_[node].linked_at = hub_.node.now();
}

void peer_gateways::on_down(node_number node, bool says_goodbye) {
  hub_.routes.follow(node, {}, /*replaces=*/true);
  const std::lock_guard guard{mutex_};
  auto& one = peers_[node];
  one.follows = one.is_up = false;
  one.has_said_goodbye = one.has_said_goodbye || says_goodbye;
  if (!says_goodbye) one.linked_at.reset();
  one.unanswered.clear();
}

bool peer_gateways::is_running(std::uint64_t run) {
  // After the start of this node or of a link, the other node has this many milliseconds to introduce itself.
  constexpr std::int64_t introduction_time = 5000;
  const auto node = hub::node_of_stamp(run);
  if (links_ == nullptr || node == hub_.node.number) return run == hub_.run;
  const auto present = hub_.node.schema->present_members();
  const std::lock_guard guard{mutex_};
  const auto& one = peers_[node];
  if (one.is_up || one.has_said_goodbye) return one.is_up && one.run == run;
  if (one.linked_at) return hub_.node.now() - *one.linked_at < introduction_time;
  if (one.run == 0 && hub_.node.now() - started_at_ < introduction_time) return true;
  return present.contains(node) && present.at(node) == member_presence::running;
}

}  // namespace posthorn::mqtt
