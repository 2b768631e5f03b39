#include "cluster/actors/actor_session.hpp"

#include "cluster/actors/remote_actor_proxy.hpp"

#include <caf/system_messages.hpp>

#include <utility>

namespace posthorn::cluster {

namespace {

// A frame that waits takes about so much memory beside its content.
constexpr std::size_t frame_overhead = 256;

std::size_t weight_of(const frame& one) { return one.head.asBytes().size() + frame_overhead; }

void fail_request(const caf::actor& sender, caf::message_id id, caf::error why) {
  if (sender && id.is_request())
    sender->enqueue(nullptr, id.response_id(), caf::make_message(std::move(why)), nullptr);
}

}  // namespace

// Hangs on an actor while it is lent, and tells the other node of its end.
class actor_session::end_watch : public caf::attachable {
public:
  end_watch(std::shared_ptr<actor_session> session, std::uint64_t id)
      : session_{std::move(session)}, id_{id} {}

  static token token_of(const actor_session* session) { return {token::anonymous, session}; }
  bool matches(const token& what) override { return what.ptr == session_.get(); }

  void actor_exited(const caf::error& reason, caf::execution_unit*) override {
    session_->network_->post([session = session_, id = id_, reason] {
      session->lent_.erase(id);
      session->send(id, [&reason](auto out) { write_exit_reason(reason, out.initEnded()); });
    });
  }

private:
  const std::shared_ptr<actor_session> session_;
  const std::uint64_t id_;
};

actor_session::actor_session(std::shared_ptr<actor_network> network, node_number peer, std::string name)
    : network_{std::move(network)}, peer_{peer}, name_{std::move(name)} {}

void actor_session::send(std::uint64_t id, const filler& fill) {
  if (has_ended_) return;
  waiting_.push_back(make_frame<wire::PlainFrame>([&](auto out) {
    out.setId(id);
    fill(out);
  }));
  waiting_size_ += weight_of(waiting_.back());
  on_room();
}

void actor_session::on_room() {
  while (!waiting_.empty() && network_->way.has_room(peer_, topic::actors)) {
    waiting_size_ -= weight_of(waiting_.front());
    network_->way.send(peer_, topic::actors, std::move(waiting_.front()));
    waiting_.pop_front();
  }
}

bool actor_session::post_if_room(std::size_t size, std::function<void(actor_session&)> work) {
  if (waiting_size_ >= waiting_max) return false;
  waiting_size_ += size + frame_overhead;
  return network_->post([self = shared_from_this(), size, run = std::move(work)] {
    self->waiting_size_ -= size + frame_overhead;
    run(*self);
  });
}

std::uint64_t actor_session::lend(const caf::actor& own) {
  if (!own) return 0;
  auto& loan = lent_[own.id()];
  if (loan.count++ == 0) {
    loan.handle = own;
    own->attach(std::make_unique<end_watch>(shared_from_this(), own.id()));
  }
  return own.id();
}

caf::actor actor_session::borrow(std::uint64_t id) {
  if (id == 0) return nullptr;
  auto& loan = borrowed_[id];
  ++loan.count;
  if (auto known = caf::actor_cast<caf::actor>(loan.proxy)) return known;
  const auto self = shared_from_this();
  auto made = remote_actor_proxy::make(
      network_->node.system, [self, id](caf::mailbox_element& message) { return self->take(id, message); },
      [self, id](caf::actor_id unused) {
        self->network_->post([self, id, unused] { self->release(id, unused); });
      });
  loan.proxy = made.address();
  return made;
}

// A later proxy may have taken over the loans, and then releases them itself, behind its own messages.
void actor_session::release(std::uint64_t id, caf::actor_id proxy) {
  const auto found = borrowed_.find(id);
  if (found == borrowed_.end() || found->second.proxy.id() != proxy) return;
  send(id, [count = found->second.count](auto out) { out.setRelease(count); });
  borrowed_.erase(found);
}

void actor_session::on_release(std::uint64_t id, std::uint64_t count) {
  const auto found = lent_.find(id);
  if (found == lent_.end()) return;
  auto& loan = found->second;
  loan.count -= std::min(count, loan.count);
  if (loan.count != 0) return;
  loan.handle->detach(end_watch::token_of(this));
  lent_.erase(found);
}

caf::error actor_session::count_refusal(const std::string& why) {
  auto& node = network_->node;
  network_->undelivered->inc();
  if (network_->lines.take(node.now()))
    node.log(node_context::severity::warning,
             "a message between an actor here and one of node '" + name_ + "' was not delivered: " + why);
  return caf::make_error(caf::sec::runtime_error, why);
}

bool actor_session::take(std::uint64_t to, caf::mailbox_element& message) {
  const auto self = shared_from_this();
  if (message.payload.match_elements<caf::exit_msg>()) {
    const auto& exit = message.payload.get_as<caf::exit_msg>(0);
    return network_->post(
        [self, to, source = caf::actor_cast<caf::actor>(exit.source), reason = exit.reason] {
          self->send(to, [&](auto out) {
            out.initExit().setSource(self->lend(source));
            write_exit_reason(reason, out.getExit().initReason());
          });
        });
  }
  const auto sender = caf::actor_cast<caf::actor>(message.sender);
  const auto id = message.mid;
  auto packed = packed_message::of(message.payload);
  if (!message.stages.empty())
    packed = refused("composed actors and streams are not supported between nodes: use requests");
  if (packed) {
    const auto size = packed->octets.size();
    if (post_if_room(size, [to, sender, id, content = std::move(*packed)](actor_session& session) {
          session.carry(to, sender, id, content);
        }))
      return true;
    packed = overloaded("too many messages are queued for node '" + name_ +
                        "': send it again later, or wait for replies before you send more");
  }
  const auto why = count_refusal(packed.error().text);
  fail_request(sender, id, why);
  // The error takes the place of an answer. The other node's open requests bound the number of these.
  if (id.is_response())
    network_->post([self, to, id, why] {
      self->carry(to, nullptr, id, packed_message::of(caf::make_message(why)).value());
    });
  return false;
}

void actor_session::carry(std::uint64_t to, const caf::actor& sender, caf::message_id id,
                          const packed_message& content) {
  if (has_ended_)
    return fail_request(sender, id, caf::make_error(caf::sec::request_receiver_down, is_down_text()));
  if (sender && id.is_request()) {
    auto& awaited = lent_[sender.id()].awaited;
    if (awaited.size() >= requests_max) {
      return fail_request(sender, id,
                          count_refusal("the actor has " + std::to_string(requests_max) +
                                        " open requests: wait for replies before you send more"));
    }
    awaited.insert(id.response_id().integer_value());
  }
  network_->sent->inc();
  send(to, [&](auto out) {
    auto message = out.initMessage();
    message.setSender(lend(sender));
    message.setMessageId(id.integer_value());
    content.write(message.initContent());
  });
}

void actor_session::on_message(std::uint64_t to, wire::PlainFrame::Message::Reader message) {
  const auto sender = borrow(message.getSender());
  const auto id = caf::make_message_id(message.getMessageId());
  const auto found = lent_.find(to);
  if (found == lent_.end()) return fail_request(sender, id, caf::sec::request_receiver_down);
  auto content = packed_message::read(message.getContent());
  if (id.is_stream_message()) content = refused("streams are not supported between nodes: use requests");
  if (!content) {
    const auto why = count_refusal(content.error().text);
    if (!id.is_response() || id.is_stream_message()) return fail_request(sender, id, why);
    content = caf::make_message(why);
  }
  if (id.is_response()) found->second.awaited.erase(id.integer_value());
  found->second.handle->enqueue(caf::actor_cast<caf::strong_actor_ptr>(sender), id, std::move(*content),
                                nullptr);
}

void actor_session::on_exit(std::uint64_t to, wire::PlainFrame::Exit::Reader exit) {
  const auto source = borrow(exit.getSource());
  const auto found = lent_.find(to);
  if (found == lent_.end()) return;
  found->second.handle->enqueue(
      caf::actor_cast<caf::strong_actor_ptr>(source), caf::make_message_id(),
      caf::make_message(caf::exit_msg{source.address(), read_exit_reason(exit.getReason())}), nullptr);
}

void actor_session::on_ended(std::uint64_t id, const caf::error& reason) {
  const auto loan = borrowed_.extract(id);
  if (loan.empty()) return;
  if (const auto used = caf::actor_cast<caf::actor>(loan.mapped().proxy))
    remote_actor_proxy::end(used, reason);
}

void actor_session::end() {
  has_ended_ = true;
  waiting_.clear();
  const auto lost = caf::make_error(caf::exit_reason::remote_link_unreachable, is_down_text());
  while (!borrowed_.empty()) on_ended(borrowed_.begin()->first, lost);
  const auto unanswered = caf::make_message(caf::make_error(caf::sec::request_receiver_down, is_down_text()));
  for (const auto& [id, loan] : std::exchange(lent_, {})) {
    loan.handle->detach(end_watch::token_of(this));
    for (const auto answer : loan.awaited)
      loan.handle->enqueue(nullptr, caf::make_message_id(answer), unanswered, nullptr);
  }
}

}  // namespace posthorn::cluster
