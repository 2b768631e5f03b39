// The way to the actors of a node that runs elsewhere. Today it is a connection as any AMQP client has it (amqp_link.hpp); the links
// of a cluster may stand behind the same interface.
#pragma once

#include "base/result.hpp"
#include "broker/durable/turn.hpp"
#include "mailbox/message/envelope.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <future>
#include <string>
#include <string_view>

namespace posthorn {

// Something that befell an actor, as `posthorn actors events` lists it.
struct remote_event {
  std::string path;    // "/actors/order/7"
  std::string kind;    // "failed", "restarted", "gave_up", …
  std::string reason;  // a sentence; may be empty
  std::uint64_t restarts = 0;
};

// Threads   any. Functions that are given run on the link's thread, and must not wait.
// Errors    `unreachable`: the node is not there just now, and what was sent may have come or not; `refused`: it will never work.
class actor_link {
public:
  actor_link() = default;
  virtual ~actor_link() = default;
  actor_link(const actor_link&) = delete;
  actor_link& operator=(const actor_link&) = delete;

  // To an actor ("kind/id"), a router or a queue. Ready when the message is durable there, or was refused.
  [[nodiscard]] virtual std::future<result<void>> send_raw(std::string_view to, const typed_message& m) = 0;
  // The answer, or that none came in time.
  [[nodiscard]] virtual std::future<result<envelope_ptr>> ask_raw(std::string_view to, const typed_message& m,
                                                                  std::chrono::milliseconds deadline) = 0;
  // Tells what befalls the actor of this path, or, with "/…" at its end, all below it; as long as the link is there. Events of
  // times without a connection are not told.
  virtual void watch(std::string_view path, std::function<void(const remote_event&)> tell) = 0;
};

}  // namespace posthorn
