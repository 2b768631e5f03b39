// How a node reaches the other nodes, and the thread on which all of the cluster's work runs.
//
// Two running nodes have a *session*. Within it, every frame of a topic arrives once and in order, however
// often the underlying connections break and reconnect: frames are counted, and kept until the other side
// acknowledges them. A session ends when one node stops, restarts, or is silent for `down_after`. Both sides
// then get `on_down` before any frame of the next session, and nothing that was sent before arrives
// afterwards.
//
// Threads   `post` may be called from any thread. Everything else is called on the cluster thread, and so are
//           the listeners, never from within a call of this interface. Nothing on that thread may block.
#pragma once

#include "cluster/links/frame.hpp"
#include "mailbox/message/ids.hpp"

#include <chrono>
#include <cstdint>
#include <exception>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn::cluster {

// Both ids are random and never 0. A store id is generated when a data directory is first used in a cluster,
// and a cluster id when a cluster is founded.
using store_id = strong_id<struct store_tag>;
using cluster_id = strong_id<struct cluster_tag>;

// A running node, as it introduces itself.
struct node_identity {
  std::string name;
  std::string address;  // "host:port", where others reach it
  store_id store{};
  std::uint64_t incarnation = 0;  // counts the starts of its store, from 1
  cluster_id cluster{};           // 0 if it does not belong to a cluster yet
};

// The numeric values must never be reused.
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
  crashes = 37,
  gateways = 44,
  kafka = 46,
  keys = 48,
  workers = 65,
  calls = 70
};

[[nodiscard]] constexpr std::string_view name_of(topic which) noexcept {
  switch (which) {
    case topic::schema: return "schema";
    case topic::status: return "status";
    case topic::queues: return "queues";
    case topic::actors: return "actors";
    case topic::management: return "management";
    case topic::history: return "history";
    case topic::failover: return "failover";
    case topic::groups: return "groups";
    case topic::copies: return "copies";
    case topic::standby: return "standby";
    case topic::clocks: return "clocks";
    case topic::crashes: return "crashes";
    case topic::gateways: return "gateways";
    case topic::kafka: return "kafka";
    case topic::keys: return "keys";
    case topic::workers: return "workers";
    case topic::calls: return "calls";
  }
  return "unknown";
}

// Topics that are not bulk use the connection for small frames.
[[nodiscard]] constexpr bool is_bulk(topic which) noexcept {
  return which > topic::status && which != topic::groups && which != topic::clocks;
}

// The state of the link to one other node, for operators.
struct link_figures {
  node_identity peer;
  bool is_connected = false;  // false: the session waits for new connections
  std::chrono::microseconds round_trip{0};
  std::uint64_t bytes_sent = 0, bytes_received = 0, bytes_unacknowledged = 0, reconnects = 0;
  std::string relayed_by{};  // the name of a third node, while there is no direct connection
  std::map<topic, std::uint64_t> frames_sent{};
};

// A quiet node sends all its heartbeats at this interval (docs/internals/adr/0017-journal-groups.md).
inline constexpr std::chrono::milliseconds quiet_tick{250};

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
  // Runs the work once, within `interval`. Real links choose the next multiple of it, so that periodic work
  // shares its wake-ups and packets.
  virtual void at_next(std::chrono::milliseconds interval, std::function<void()> work) {
    after(interval, std::move(work));
  }
  // This clock keeps running while the machine is suspended, and never jumps.
  [[nodiscard]] virtual std::chrono::milliseconds now() const = 0;

  // --- for consensus and membership: every node that knows the secret and belongs to no other cluster ---

  struct peer_listener {
    std::function<void(const node_identity&)> on_up{};
    std::function<void(store_id)> on_down{};
    std::function<void(store_id, frame)> on_frame{};
    // Reports the store reached at an address passed to `dial`, which may be this node's own store, or an
    // error worded for an operator.
    std::function<void(const std::string& address, const result<store_id>&)> on_dialed{};
  };
  virtual void listen_to_peers(peer_listener listener) = 0;
  // From now on these addresses are tried until there is a session with each, and again when it ends.
  virtual void dial(std::vector<std::string> addresses) = 0;
  // Uses the connection for small frames. The frame is dropped if there is no session or the window is full.
  virtual void send_to_peer(store_id to, frame what) = 0;
  struct numbered_store {
    store_id store{};
    node_number number{};
  };
  // Sets the cluster to which the node belongs, and its current members.
  virtual void set_members(cluster_id cluster, std::vector<numbered_store> members) = 0;

  // --- for all else: members whose broker runs ---

  // A member is up while there is a session, both nodes have called `serve`, and each has the other among its
  // members.
  struct listener {
    std::function<void(node_number, frame)> on_frame{};
    std::function<void(node_number)> on_up{}, on_down{};
    std::function<void(node_number)> on_room{};  // `has_room` was false, and is true again
    // The node's connections are closed and a new one was refused, so its process has probably exited. The
    // session continues.
    std::function<void(node_number)> on_refused{};
    // The node's store has appeared at this address in another cluster, which happens only after a promotion.
    std::function<void(node_number, const std::string& address)> on_parted{};
  };
  // Sets the single listener of a topic; call it before `serve`. Any of its functions may be empty.
  virtual void listen(topic which, listener told) = 0;
  virtual void serve() = 0;
  [[nodiscard]] virtual bool is_up(node_number node) const = 0;
  // The frame is dropped if the node is not up. It is accepted even if the window is full, so a sender
  // without another limit on its frames must check `has_room` first.
  virtual void send(node_number to, topic which, frame what) = 0;
  [[nodiscard]] virtual bool has_room(node_number to, topic which) const = 0;
  // Ends the session because the other node has violated the protocol. The reason is logged.
  virtual void drop(node_number node, const std::string& reason) = 0;

  [[nodiscard]] virtual std::vector<link_figures> figures() const = 0;

  // --- exceptions (docs/services/supervision.md) ---

  // A part that recovers by itself calls this first in its catch block. It logs and counts the exception,
  // with `consequence` as the start of the line. Simulated links rethrow it instead, so that a test sees
  // every bug. If an exception escapes from work or a listener, real links end their sessions, because frames
  // may be lost.
  virtual void contain_exception(const std::string& /*consequence*/) {
    std::rethrow_exception(std::current_exception());
  }
};

}  // namespace posthorn::cluster
