// Requests to other nodes, and their replies. Each request ends exactly once: with its reply, at its
// deadline, or when the session ends.
//
// Threads   that of the `peer_executor`.
// Limits    up to `open_max` requests are pending. Further ones fail at once, as do those for which the link
//           is full.
#pragma once

#include "cluster/cluster_node.hpp"
#include "management/peers/management.capnp.h"
#include "management/peers/peer_executor.hpp"

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace posthorn::peers {

class peer_requests {
public:
  static constexpr std::size_t open_max = 4096;

  using filler = std::function<void(wire::Management::Builder)>;
  // Replies to one request. It may be called on any thread, even after the node has stopped.
  using reply = std::function<void(filler)>;
  using answerer = std::function<void(wire::Management::Reader, const reply&)>;
  struct question {
    node_number to{};
    std::chrono::milliseconds within{};
    filler fill;
    wire::Management::Which expected{};
    // Must read the whole reply before it acts: if reading throws, `on_failure` is called.
    std::function<void(wire::Management::Reader)> on_answer;
    std::function<void(const error&)> on_failure;
    // The HTTP server limits the calls of actors, so they do not count against `open_max`.
    bool is_actor_call = false;
  };

  peer_requests(cluster::cluster_node& part, std::shared_ptr<peer_executor> at, answerer answer);

  void ask(question what);
  void on_frame(node_number from, const std::shared_ptr<cluster::frame>& what);
  // Fails the pending requests to one node, or to all. `why` completes "the node 'mq1' …".
  void end_all(std::optional<node_number> to, const std::string& why);
  void end_overdue();

private:
  using clock = std::chrono::steady_clock;
  struct open_question {
    question what;
    clock::time_point until;
  };

  void send(node_number to, std::uint64_t id, bool is_answer, const filler& fill);
  void take(node_number from, const std::shared_ptr<cluster::frame>& what, clock::time_point at_latest);
  void take_answer(node_number from, wire::Management::Reader told);
  void fail(std::uint64_t id, const std::string& why, error_detail detail = error_detail::none);

  cluster::cluster_node& part_;
  const std::shared_ptr<peer_executor> desk_;
  const answerer answer_;
  std::map<std::uint64_t, open_question> open_;
  std::size_t actor_call_count_ = 0;  // among `open_`
  std::uint64_t last_id_;
};

}  // namespace posthorn::peers
