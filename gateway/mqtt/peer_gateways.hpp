// The MQTT gateways of the other nodes. Each tells the others its filters and client ids: all when a link starts, and
// then the changes in batches. Messages for connected subscribers travel here too. Nothing of this is stored.
//
// Limits    each frame holds a completion until the other node has handled it or is down, and its sender waits for that.
// Threads   any. It calls no other part while it holds its lock.
#pragma once

#include "broker/interfaces/gateway_links.hpp"
#include "gateway/mqtt/completion.hpp"
#include "gateway/mqtt/records.hpp"

#include <map>
#include <mutex>
#include <optional>

namespace posthorn::mqtt {

class hub;

class peer_gateways {
public:
  explicit peer_gateways(hub& shared);

  void start();
  void stop();

  void announce(peer_change change);
  // Holds `done` until the running nodes have answered the frame of this change. They may answer a later frame earlier.
  void announce(peer_change change, const completion& done);
  // Holds `done` until the running nodes have applied all that was announced.
  void await_announced(const completion& done);
  void forward(node_number to, const std::string& vhost, std::vector<envelope_ptr> messages,
               const completion& done);
  // Returns false if the connections of that run are lost.
  [[nodiscard]] bool is_running(std::uint64_t run);

private:
  struct peer {
    bool follows = false;  // It gets our changes.
    bool is_up = false;    // We have its state.
    bool has_said_goodbye = false;
    std::optional<std::int64_t> linked_at;  // nullopt while its link is down
    std::uint64_t run = 0;
    std::map<std::uint64_t, completion> unanswered;
  };

  void on_frame(node_number from, const peer_frame& frame, std::vector<envelope_ptr> messages);
  void on_state(node_number from, const peer_frame& frame);
  void on_up(node_number node);
  void on_down(node_number node, bool says_goodbye = false);
  void apply_claims(const peer_frame& frame, const completion& done);
  void send(node_number to, const peer_frame& frame, std::vector<envelope_ptr> messages = {});
  // These two run on the first I/O thread, so no change is sent between the listing of the state and its frame.
  void send_state(node_number to);
  void flush();
  void flush_soon();

  hub& hub_;
  gateway_links* const links_;  // null on a standalone node
  const std::int64_t started_at_;

  std::mutex mutex_;  // guards what follows
  std::map<node_number, peer> peers_;
  std::vector<peer_change> changes_;
  std::vector<completion> waiting_;
  std::uint64_t last_number_ = 0;
};

}  // namespace posthorn::mqtt
