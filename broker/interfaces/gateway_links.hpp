// Lets a gateway exchange frames with the gateways of the other nodes. cluster/ implements it.
//
// Between `on_up` and `on_down`, frames arrive once and in order. The sender limits what it has in flight.
//
// Threads   any. The listener is called on the cluster's thread.
#pragma once

#include "mailbox/message/envelope.hpp"
#include "mailbox/message/ids.hpp"

#include <functional>
#include <map>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace posthorn {

// The facts about the cluster that a gateway tells its clients.
struct cluster_outline {
  std::string id{};
  std::string host{}, zone{};  // of this node
  std::map<group_id, std::vector<node_number>> voters{};
  std::set<std::pair<group_id, node_number>> behind{};  // these replicas are not in sync with their leaders
};

class gateway_links {
public:
  gateway_links() = default;
  virtual ~gateway_links() = default;
  gateway_links(const gateway_links&) = delete;
  gateway_links& operator=(const gateway_links&) = delete;

  struct listener {
    // A node that is up may have no gateway, and then drops all frames.
    std::function<void(node_number)> on_up{}, on_down{};
    // If this throws, the node's session ends.
    std::function<void(node_number, std::span<const std::byte> head, std::vector<envelope_ptr>)> on_frame{};
  };
  // Replaces the listener, and reports the nodes that are up. After a call with an empty listener has returned, the
  // previous one is not called again.
  virtual void listen(listener told) = 0;
  // The size of `head` is a multiple of 8 bytes.
  virtual void send(node_number to, std::vector<std::byte> head, std::vector<envelope_ptr> envelopes) = 0;
  [[nodiscard]] virtual cluster_outline outline() const { return {}; }
};

}  // namespace posthorn
