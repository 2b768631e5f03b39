// Asks all running nodes for their reports and the figures of their queues, and answers when they ask. One question is under way
// to each node; everybody who comes meanwhile shares the next one.
//
// Threads   the desk's.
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
    std::uint64_t version = 0;  // the proxies show its queues up to here
    // The present ones wait for the question that is under way, the next ones for the one after it.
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
