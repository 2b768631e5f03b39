// The client side of the path to queues on other nodes. It forwards what was posted to proxy ports, and
// tracks what is still pending, so that it can respond in place of a node that goes down: publishes are
// rejected, requests get 404, consumers are cancelled. A mere disconnect needs no handling here, because the
// session resends what was lost.
//
// Limits    the publish budget and the credit of consumers bound what is in flight, as on a single node.
// Threads   the cluster's.
#pragma once

#include "broker/interfaces/other_nodes.hpp"
#include "cluster/queues/remote_holders.hpp"
#include "cluster/queues/traffic_transport.hpp"
#include "cluster/queues/unconfirmed_publishes.hpp"

#include <map>
#include <memory>
#include <unordered_map>
#include <vector>

namespace posthorn::cluster {

class proxies {
public:
  explicit proxies(traffic_transport& way) : way_{way} {}

  void forward(std::vector<proxied_message>& messages);
  void on(node_number from, client_news& news);
  void on_down(node_number node);

private:
  using port_ptr = std::shared_ptr<queue_port>;

  struct client {
    connection_actor handle;
    std::map<node_number, unconfirmed_publishes> homes;  // the nodes on which it has a proxy connection
  };
  // The request is kept as its client has sent it.
  struct open_request {
    client_key client{};
    request_token token = 0;
    port_ptr to;
    call_message what;
  };

  template <class Message>
  void take(const port_ptr& to, Message& message);
  void take(const port_ptr& to, publish_batch& message);
  void take(const port_ptr& to, arrived& message);
  void take(const port_ptr& to, answer_held& message);
  void take(const port_ptr& to, release_holders& message);
  queue_call& call(queue_port& to, const connection_actor& from, call_message what);
  void send_gathered();

  // Returns false if no client waits for this reply.
  bool on_reply(reply& answer);
  void end_consumer(consumer_id id);
  void on_gone(client_key key);
  // Replies to the request in place of a queue whose node is down.
  template <class Request>
  void answer_for(queue_port& to, const Request& request) const;

  traffic_transport& way_;
  std::unordered_map<client_key, client> clients_;
  std::map<request_token, open_request> requests_;  // by the token with which they were sent
  request_token last_token_ = 0;
  remote_holders holders_;
  std::map<node_number, std::vector<traffic_item>> gathered_;
  std::vector<std::pair<node_number, limit_answered>> answered_;  // sent after everything in `gathered_`
};

}  // namespace posthorn::cluster
