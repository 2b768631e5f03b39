// A durable actor as a subscription reaches it. Routing returns it as a pseudo queue, whose port converts each
// message and passes it to the actor's mailbox.
//
// Threads   any; it is immutable.
#pragma once

#include "mailbox/message/envelope.hpp"
#include "mailbox/routing/topology.hpp"

#include <memory>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn {

struct node_context;
struct queue_port;

struct subscribed_actor {
  subscribed_actor(node_context& on, queue_ptr to, std::string as)
      : node{on}, mailbox{std::move(to)}, type{std::move(as)} {}
  virtual ~subscribed_actor() = default;
  subscribed_actor(const subscribed_actor&) = delete;
  subscribed_actor& operator=(const subscribed_actor&) = delete;

  node_context& node;
  queue_ptr mailbox;  // It takes converted messages.
  std::string type;

  [[nodiscard]] virtual envelope_ptr convert(const envelope& published) const;
  // Wakes the actor. Returns null if this node does not know its kind.
  [[nodiscard]] virtual std::shared_ptr<queue_port> find_port() const;
};

[[nodiscard]] queue_ptr subscription_queue(node_context& node, std::string actor, std::string type);

// `prefix` is "KIND/".
[[nodiscard]] bool is_valid_actor_id(std::string_view prefix, std::string_view id);

}  // namespace posthorn
