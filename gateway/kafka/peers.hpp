// Knows the Kafka gateways of the other nodes, and sends requests to them. Requests to one node keep their order, and
// none is sent twice.
//
// Threads   any. Callbacks run on any thread, perhaps within the call.
// Limits    Callers limit their open requests. Those to a node fail when its link goes down.
#pragma once

#include "broker/interfaces/gateway_links.hpp"
#include "gateway/kafka/peer_frame.hpp"

#include <map>
#include <mutex>

namespace posthorn::kafka {

struct hub;

class peer_set {
public:
  using directory = std::map<node_number, peer_hello>;

  explicit peer_set(hub& shared);

  void start(peer_hello own);
  void stop();

  // The gateways that are up, including this one.
  [[nodiscard]] std::shared_ptr<const directory> running() const;
  // The same, with the members whose gateways were up earlier.
  [[nodiscard]] directory known() const;

  void ask(node_number node, peer_partition_call request, std::function<void(partition_answer)> then);
  // `node` may be this one.
  void ask(node_number node, peer_request request, std::function<void(peer_response)> then);
  void send(node_number to, peer_frame frame);

private:
  using reply_callback = std::function<void(peer_frame*)>;  // It gets null if the link went down.
  using watcher = std::weak_ptr<const std::function<void()>>;
  static constexpr std::size_t sweep_size_min = 256;

  struct open_requests {
    std::map<std::uint64_t, reply_callback> replies;
    std::map<std::uint64_t, watcher> watchers;
    std::size_t sweep_size = sweep_size_min;
  };

  // Returns false if the node is not up.
  bool submit(node_number to, peer_frame frame, reply_callback then, const watcher& on_growth);
  [[nodiscard]] static peer_unwatch sweep(open_requests& of);
  void on_frame(node_number from, peer_frame frame);
  void on_hello(node_number from, const peer_hello& hello);
  void on_down(node_number node);

  hub& hub_;
  peer_hello own_;  // fixed after start

  mutable std::mutex mutex_;  // guards the rest
  std::shared_ptr<const directory> running_ = std::make_shared<const directory>();
  directory known_;
  std::map<node_number, open_requests> open_;
  std::uint64_t last_number_;
};

}  // namespace posthorn::kafka
