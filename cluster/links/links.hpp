// How a node reaches the other nodes, and the thread on which all of the cluster's work runs.
//
// Two running nodes have a *session*. Within it, every frame of a topic arrives once and in order, however often the
// connections below are cut and made again: frames are counted, and kept until the other side has said that it has them. A
// session ends when one node stops, starts anew, or is silent for `down_after`. Both sides then hear `on_down` before any
// frame of the next session, and nothing that was sent before arrives afterwards.
//
// Threads   `post` may be called from any. Everything else is called on the cluster's thread, and so are the listeners, never
//           from within a call of this interface. Nothing on that thread may wait.
#pragma once

#include "cluster/links/frame.hpp"
#include "mailbox/message/ids.hpp"

#include <chrono>
#include <cstdint>
#include <exception>
#include <functional>
#include <optional>
#include <string>
#include <vector>

namespace posthorn::cluster {

// Both are drawn by chance, and never 0: one when a data directory is first used in a cluster, one when a cluster is founded.
using store_id = strong_id<struct store_tag>;
using cluster_id = strong_id<struct cluster_tag>;

// A running node, as it introduces itself.
struct node_identity {
  std::string name;
  std::string address;  // "host:port", where others reach it
  store_id store{};
  std::uint64_t incarnation = 0;  // counts the starts of its store, from 1
  cluster_id cluster{};           // 0: it belongs to none yet
};

// A value is never used again.
enum class topic : std::uint8_t {
  schema = 1,
  status = 2,
  queues = 3,
  actors = 4,
  management = 5,
  history = 6,
  failover = 7,
  groups = 9,
  copies = 10,
  standby = 14,
  clocks = 20,
  crashes = 37
};

// The other topics travel on the connection for small frames.
[[nodiscard]] constexpr bool is_bulk(topic which) noexcept {
  return which > topic::status && which != topic::groups && which != topic::clocks;
}

// The state of the way to one other node, for operators.
struct link_figures {
  node_identity peer;
  bool is_connected = false;  // false: the session waits for new connections
  std::chrono::microseconds round_trip{0};
  std::uint64_t bytes_sent = 0, bytes_received = 0, bytes_unacknowledged = 0, reconnects = 0;
};

class links {
public:
  links() = default;
  virtual ~links() = default;
  links(const links&) = delete;
  links& operator=(const links&) = delete;

  // --- the thread ---

  // Work runs in the order in which it was posted. After the thread has stopped, it is dropped.
  virtual void post(std::function<void()> work) = 0;
  virtual void after(std::chrono::milliseconds delay, std::function<void()> work) = 0;
  // This clock goes on while the machine sleeps, and never jumps.
  [[nodiscard]] virtual std::chrono::milliseconds now() const = 0;

  // --- for consensus and membership: every node that knows the secret and belongs to no other cluster ---

  struct peer_listener {
    std::function<void(const node_identity&)> on_up{};
    std::function<void(store_id)> on_down{};
    std::function<void(store_id, frame)> on_frame{};
    // An address of `dial` has led to this store, which may be the node's own; or it has not, for a reason that an operator
    // understands.
    std::function<void(const std::string& address, const result<store_id>&)> on_dialed{};
  };
  virtual void listen_to_peers(peer_listener listener) = 0;
  // From now on these addresses are tried until there is a session with each, and again when it ends.
  virtual void dial(std::vector<std::string> addresses) = 0;
  // Goes by the connection for small frames. It is dropped if there is no session, or no room in the window.
  virtual void send_to_peer(store_id to, frame what) = 0;
  struct numbered_store {
    store_id store{};
    node_number number{};
  };
  // The node belongs to this cluster, which has these members by now.
  virtual void set_members(cluster_id cluster, std::vector<numbered_store> members) = 0;

  // --- for all else: members whose broker runs ---

  // A member is up while there is a session, both nodes have called `serve`, and each has the other among its members.
  struct listener {
    std::function<void(node_number, frame)> on_frame{};
    std::function<void(node_number)> on_up{}, on_down{};
    std::function<void(node_number)> on_room{};  // `has_room` was false, and is true again
    // Its connections are closed and a new one was refused, so its process is probably gone. The session goes on.
    std::function<void(node_number)> on_refused{};
    // Its store has shown up at this address in another cluster, as only a promotion makes it do.
    std::function<void(node_number, const std::string& address)> on_parted{};
  };
  // A topic has one listener, from before `serve`. Any of its functions may be empty.
  virtual void listen(topic which, listener told) = 0;
  virtual void serve() = 0;
  [[nodiscard]] virtual bool is_up(node_number node) const = 0;
  // The frame is dropped if the node is not up. It is taken even without room: a sender whose frames nothing else bounds asks
  // `has_room` first.
  virtual void send(node_number to, topic which, frame what) = 0;
  [[nodiscard]] virtual bool has_room(node_number to, topic which) const = 0;
  // Ends the session, because the other node has sent what makes no sense. The reason goes to the log.
  virtual void drop(node_number node, const std::string& reason) = 0;

  [[nodiscard]] virtual std::vector<link_figures> figures() const = 0;

  // --- exceptions (docs/supervision.md) ---

  // A part that recovers by itself calls this first in its catch block. It logs and counts the exception, with
  // `consequence` as the start of the line. Simulated links rethrow it instead, so that a test sees every bug.
  // If an exception escapes from work or a listener, real links end their sessions, because frames may be lost.
  virtual void contain_exception(const std::string& /*consequence*/) {
    std::rethrow_exception(std::current_exception());
  }
};

}  // namespace posthorn::cluster
