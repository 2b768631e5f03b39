// Carries the messages between the plain actors of two nodes, for as long as the other node is up.
//
// An actor that a frame names is *lent* to the other node, which makes a stand-in for it. The sender of each message is lent, so
// that an answer is a message like any other. All frames keep their order: an actor's last message arrives before its end does.
//
// Owns      the actors that it has lent, until their stand-ins are unused; and the frames that wait for room in the link.
// Threads   the cluster's, unless a function says otherwise.
// Errors    a request that cannot be carried is answered with an error. Any other such message is dropped, logged and counted.
#pragma once

#include "cluster/actors/actor_network.hpp"
#include "cluster/actors/packed_message.hpp"

#include <deque>
#include <set>
#include <unordered_map>

namespace posthorn::cluster {

class actor_session : public std::enable_shared_from_this<actor_session> {
public:
  // Messages and events are refused while so many bytes wait for the link.
  static constexpr std::size_t waiting_max = std::size_t{16} << 20U;
  // One actor may wait for so many answers of the other node.
  static constexpr std::size_t requests_max = 100'000;
  using filler = std::function<void(wire::PlainFrame::Builder)>;

  actor_session(std::shared_ptr<actor_network> network, node_number peer, std::string name);

  [[nodiscard]] node_number peer() const noexcept { return peer_; }
  [[nodiscard]] const std::string& name() const noexcept { return name_; }
  [[nodiscard]] std::string is_down_text() const { return "node '" + name_ + "' is down"; }

  // The frame is always taken, and dropped after `end`.
  void send(std::uint64_t id, const filler& fill);
  // Posts work that will send about `size` bytes. False: there is no room. Any thread.
  [[nodiscard]] bool post_if_room(std::size_t size, std::function<void(actor_session&)> work);

  // The result has to go into a frame, whose receiver has to borrow it.
  [[nodiscard]] std::uint64_t lend(const caf::actor& own);
  [[nodiscard]] caf::actor borrow(std::uint64_t id);

  void on_message(std::uint64_t to, wire::PlainFrame::Message::Reader message);
  void on_exit(std::uint64_t to, wire::PlainFrame::Exit::Reader exit);
  void on_ended(std::uint64_t id, const caf::error& reason);
  void on_release(std::uint64_t id, std::uint64_t count);
  void on_room();
  // Open requests fail, and all stand-ins end.
  void end();

private:
  class end_watch;
  struct lent_actor {
    caf::actor handle;
    std::uint64_t count = 0;          // loans that were not released
    std::set<std::uint64_t> awaited;  // the message ids of the answers that it waits for
  };
  struct borrowed_actor {
    caf::actor_addr stand_in;
    std::uint64_t count = 0;
  };

  // These two may be called on any thread.
  bool take(std::uint64_t to, caf::mailbox_element& message);
  caf::error count_refusal(const std::string& why);

  void carry(std::uint64_t to, const caf::actor& sender, caf::message_id id, const packed_message& content);
  void release(std::uint64_t id, caf::actor_id stand_in);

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
