// An interface to the actors of a remote node. It is implemented by an ordinary AMQP client connection
// (amqp_link.hpp); cluster links could implement it too.
#pragma once

#include "base/result.hpp"
#include "durable/turns/turn.hpp"
#include "mailbox/message/envelope.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <future>
#include <string>
#include <string_view>

namespace posthorn {

// A supervision event of an actor, as `posthorn actors events` lists it.
struct remote_event {
  std::string path;    // "/actors/order/7"
  std::string kind;    // "failed", "restarted", "gave_up", …
  std::string reason;  // a sentence; may be empty
  std::uint64_t restarts = 0;
};

// Threads   any. Callbacks run on the link's thread, and must not block.
// Errors    `unreachable`: the node is currently unavailable, and a sent message may or may not have arrived.
//           `refused`: a retry will not help.
class actor_link {
public:
  actor_link() = default;
  virtual ~actor_link() = default;
  actor_link(const actor_link&) = delete;
  actor_link& operator=(const actor_link&) = delete;

  // Sends to an actor ("kind/id"), a router or a queue. The future is ready when the message is durable
  // there, or was rejected.
  [[nodiscard]] virtual std::future<result<void>> send_raw(std::string_view to, const typed_message& m) = 0;
  // Sends a request. The future holds the reply, or an error if none arrived before the deadline.
  [[nodiscard]] virtual std::future<result<envelope_ptr>> ask_raw(std::string_view to, const typed_message& m,
                                                                  std::chrono::milliseconds deadline) = 0;
  // Calls `tell` for each event of the actor at `path` or, if the path ends in "/…", of all actors below it,
  // for as long as the link exists. Events that occur while the link is disconnected are not reported.
  virtual void watch(std::string_view path, std::function<void(const remote_event&)> tell) = 0;
};

}  // namespace posthorn
