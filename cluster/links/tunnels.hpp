// Connects two members through a third one while the link between them is cut.
//
// A *tunnel* carries the bytes of an ordinary connection, with its own TLS, in frames of the two sessions with the
// relay. So the session of the two members goes on, and no higher layer notices. The relay keeps no state.
//
// Limits    a tunnel has one relay, and at most `window_size` bytes in flight in each direction.
// Threads   the cluster's.
#pragma once

#include "cluster/links/link.capnp.h"
#include "cluster/links/loop.hpp"
#include "cluster/links/peers.hpp"

namespace posthorn::cluster::linking {

class tunnels {
public:
  static constexpr std::uint8_t channel = 254;
  static constexpr std::size_t window_size = lane::window_size / 2;

  tunnels(loop& thread, connection_context& context, peers& all, const hello& self)
      : loop_{thread}, context_{context}, peers_{all}, self_{self.node.store}, last_id_{self.process} {}

  // Returns an error if the frame is invalid.
  [[nodiscard]] result<void> on_frame(peer& from, frame what);
  // Opens a tunnel for each lane of these members that has had no connection for a while.
  void pass_time(std::chrono::microseconds passed, const std::vector<links::numbered_store>& members);
  // Returns the name of a node that relays to that one, or nothing.
  [[nodiscard]] std::string relay_to(store_id other) const;

private:
  struct route {
    store_id source{}, target{};
    std::uint64_t id = 0;
    std::size_t lane_index = 0;
  };
  struct tunnel {
    route out;
    store_id relay{};
    bool is_ours = false;  // this node has opened it
    connection_ptr inner{};
    std::uint64_t sent = 0, acknowledged = 0, received = 0, reported = 0;
  };
  struct outage {
    std::chrono::microseconds waited{0};
    std::size_t attempt_count = 0;
  };
  using tunnel_key = std::pair<store_id, std::uint64_t>;

  static void address(wire::TunnelFrame::Builder root, const route& to);
  // Returns null unless this lane has a direct connection to the node.
  [[nodiscard]] peer* neighbour(store_id store, std::size_t lane_index);
  [[nodiscard]] bool lacks_connection(store_id target, std::size_t lane_index);
  void open(store_id target, std::size_t lane_index, std::size_t attempt);
  void begin(const tunnel& made, std::size_t key_index = 0);
  void receive(const route& back, store_id relay, wire::TunnelFrame::Reader root);
  void send(tunnel& through, std::string_view data);
  void send_close(const route& to, store_id relay);

  loop& loop_;
  connection_context& context_;
  peers& peers_;
  const store_id self_;
  std::uint64_t last_id_;
  std::map<tunnel_key, tunnel> open_;
  std::map<std::pair<store_id, std::size_t>, outage> outages_;
};

}  // namespace posthorn::cluster::linking
