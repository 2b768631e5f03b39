// Requests to the node that writes a journal: the leader of a Raft group, or the owner of a node's own journal.
// The transactions of all protocols send their steps this way (docs/broker/transactions.md).
//
// A request is delivered at most once, in no particular order, and possibly after its call has failed. The receiver
// first applies all cluster metadata that the caller knew. This class serves a standalone node, and
// cluster/calls/ extends it.
//
// Threads   any. Handlers and responders run on any thread, also within `call`, and must not block.
#pragma once

#include "base/result.hpp"
#include "mailbox/message/envelope.hpp"
#include "mailbox/message/ids.hpp"

#include <array>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace posthorn {

struct queue_port;

// The values travel between nodes.
enum class call_service : std::uint8_t { queues = 1, kafka = 2, watches = 3, room = 4 };

struct call_payload {
  std::string bytes;
  std::vector<envelope_ptr> messages{};
  // A request or reply that stays on its node may carry a value here instead. It is never sent to another node.
  std::shared_ptr<void> local{};
};

class leader_calls {
public:
  using responder = std::function<void(result<call_payload>)>;
  // A handler must check that this node writes the journal. Dropping the responder fails the call.
  using handler = std::function<void(journal_key, call_payload, responder)>;
  // Says what happens to a request and its reply while a cluster backup takes its snapshots, also within a node.
  // A call that makes one journal depend on another must use `fails`. Standbys keep the order of only such calls.
  enum class in_backup : bool { goes_on, fails };

  leader_calls() = default;
  virtual ~leader_calls() = default;
  leader_calls(const leader_calls&) = delete;
  leader_calls& operator=(const leader_calls&) = delete;

  // Calls `then` once, unless the node stops first. The error codes are:
  //   refused      The request was not delivered, and never will be: there is no leader, or its node is down.
  //   overloaded   A backup has stopped the request or its reply.
  //   unreachable  The outcome is unknown: the leader has changed, its node is down, the timeout has passed, or the
  //                handler has replied with an error.
  // A standalone node has no timeout, because it loses neither a request nor a reply.
  void call(journal_key to, call_service service, call_payload request, in_backup rule, responder then,
            std::chrono::milliseconds timeout = std::chrono::minutes{1}) {
    start({to, service, rule, timeout}, std::move(request), std::move(then));
  }
  // Sets the handler of a service. Until then, and after an empty handler, its calls fail.
  void serve(call_service service, handler take);
  // Releases the handlers and the unanswered calls, before the node's actors end.
  virtual void stop();
  // Returns true while a backup stops calls on this node.
  [[nodiscard]] virtual bool is_paused() const noexcept { return false; }

protected:
  struct call_terms {
    journal_key to{};
    call_service service{};
    in_backup rule{};
    std::chrono::milliseconds timeout{};
  };
  virtual void start(const call_terms& terms, call_payload request, responder then);
  // Passes a request to this node's handler.
  void dispatch(journal_key to, call_service service, call_payload request, responder then);

private:
  std::array<std::atomic<std::shared_ptr<const handler>>, 4> handlers_{};
  // Responders share this, since they may outlive the node.
  std::shared_ptr<std::atomic<bool>> is_stopped_ = std::make_shared<std::atomic<bool>>(false);
};

// Returns the journal of the mailbox behind a port or proxy. A forwarding port has none.
[[nodiscard]] journal_key journal_key_of(const queue_port& port);

}  // namespace posthorn
