// A survey requests the reports and queue stats of all running nodes. This class runs surveys, and replies to
// those of other nodes. One request is in flight to each node; callers that arrive meanwhile share the next
// one.
//
// Threads   that of the `peer_executor`.
#pragma once

#include "management/peers/member_watch.hpp"
#include "management/peers/peer_requests.hpp"
#include "management/peers/queue_updates.hpp"

#include <functional>
#include <map>
#include <vector>

namespace posthorn::peers {

class surveys {
public:
  surveys(broker& running, peer_requests& asking, member_watch& members)
      : broker_{running}, questions_{asking}, members_{members} {}

  // `done` is called when every node has answered or failed.
  void start(std::function<void()> done);
  // Adds the node's problems, exchanges and queues to `own`.
  void answer(http::member_report own, std::uint64_t known_version, const peer_requests::reply& reply);
  void on_down(node_number who);

private:
  struct asked_node {
    std::uint64_t version = 0;  // the proxies show the node's queues up to this version
    // `present` wait for the request in flight, `next` for the one after it.
    std::vector<std::function<void()>> present, next;
  };

  void ask(node_number who);
  void on_report(node_number from, wire::Management::Report::Reader told);
  void on_failure(node_number from);

  broker& broker_;
  peer_requests& questions_;
  member_watch& members_;
  queue_changes changes_;
  std::map<node_number, asked_node> nodes_;
};

}  // namespace posthorn::peers
