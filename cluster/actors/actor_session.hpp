// Carries the messages between the plain actors of two nodes, for as long as the other node is up.
//
// An actor that a frame names is *lent* to the other node, which creates a proxy for it. The sender of each
// message is lent, so a reply is an ordinary message. Frames keep their order: an actor's last message
// arrives before the news of its termination.
//
// Owns      the lent actors, until their proxies are unused; and the frames that wait while the link is full.
// Threads   the cluster thread, unless a function says otherwise.
// Errors    a request that cannot be transmitted gets an error response. Any other message that cannot be
//           transmitted is dropped, logged and counted.
#pragma once

#include "cluster/actors/actor_network.hpp"
#include "cluster/actors/packed_message.hpp"

#include <deque>
#include <set>
#include <unordered_map>

namespace posthorn::cluster {

class actor_session : public std::enable_shared_from_this<actor_session> {
public:
  // Messages and events are rejected while this many bytes wait for the link.
  static constexpr std::size_t waiting_max = std::size_t{16} << 20U;
  // Maximum number of responses that one actor may await from the other node.
  static constexpr std::size_t requests_max = 100'000;
  using filler = std::function<void(wire::PlainFrame::Builder)>;

  actor_session(std::shared_ptr<actor_network> network, node_number peer, std::string name);

  [[nodiscard]] node_number peer() const noexcept { return peer_; }
  [[nodiscard]] const std::string& name() const noexcept { return name_; }
  [[nodiscard]] std::string is_down_text() const { return "node '" + name_ + "' is down"; }

  // Always accepts the frame, even if the link is full. After `end`, drops it.
  void send(std::uint64_t id, const filler& fill);
  // Posts work that will send about `size` bytes. Returns false if the send buffer is full. Thread-safe.
  [[nodiscard]] bool post_if_room(std::size_t size, std::function<void(actor_session&)> work);

  // Returns an id that the caller must send in a frame, and that the receiving node must pass to `borrow`.
  [[nodiscard]] std::uint64_t lend(const caf::actor& own);
  [[nodiscard]] caf::actor borrow(std::uint64_t id);

  void on_message(std::uint64_t to, wire::PlainFrame::Message::Reader message);
  void on_exit(std::uint64_t to, wire::PlainFrame::Exit::Reader exit);
  void on_ended(std::uint64_t id, const caf::error& reason);
  void on_release(std::uint64_t id, std::uint64_t count);
  void on_room();
  // Fails all pending requests and terminates all proxies.
  void end();

private:
  class end_watch;
  struct lent_actor {
    caf::actor handle;
    std::uint64_t count = 0;          // loans that were not released
    std::set<std::uint64_t> awaited;  // message ids of the responses that it awaits
  };
  struct borrowed_actor {
    caf::actor_addr proxy;
    std::uint64_t count = 0;
  };

  // These two may be called on any thread.
  bool take(std::uint64_t to, caf::mailbox_element& message);
  caf::error count_refusal(const std::string& why);

  void carry(std::uint64_t to, const caf::actor& sender, caf::message_id id, const packed_message& content);
  void release(std::uint64_t id, caf::actor_id proxy);

  const std::shared_ptr<actor_network> network_;
  const node_number peer_;
  const std::string name_;
  std::atomic<std::size_t> waiting_size_{0};  // counts posted work, too

  bool has_ended_ = false;
  std::deque<frame> waiting_;
  std::unordered_map<std::uint64_t, lent_actor> lent_;
  std::unordered_map<std::uint64_t, borrowed_actor> borrowed_;
};

}  // namespace posthorn::cluster
