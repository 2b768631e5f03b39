// Requests to the coordinators of transactions, and the steps between coordinators and participants.
//
// Threads   any. Each `then` runs exactly once, on any thread and perhaps before the function returns.
//           It may not run if the node stops.
#pragma once

#include "broker/kafka/mailbox_call.hpp"
#include "mailbox/kafka/transaction_requests.hpp"
#include "mailbox/routing/topology.hpp"

#include <functional>
#include <memory>
#include <string>
#include <utility>

namespace posthorn::kafka {

// `coordinator` is the one at `coordinator_index(id)`. The errors include those of `call_coordinator`. Abort, describe
// and list also reach a coordinator on another node.
void call_transactions(const queue_definition& coordinator, std::string id, transaction_request request,
                       std::function<void(transaction_answer)> then);

// Sends a step within the virtual host of `from`. A coordinator is `{groups_topic, {}, index}`. The reply is `wait`
// after any failure, and `done` if the topic was deleted.
void send_step(queue_port& from, const participant_name& to, step_request request,
               std::function<void(step_reply)> then);

// Passes the requests and steps that reach this node to its partitions and coordinators.
void serve_transactions(leader_calls& calls,
                        std::function<std::shared_ptr<vhost_port>(std::string_view)> find_vhost);

// A step, as the actor of a partition or a coordinator receives it.
class step_call final : public mailbox_call {
public:
  step_call(step_request asked, std::function<void(step_reply)> then)
      : request{asked}, then_{std::move(then)} {}
  ~step_call() override { answer({}); }

  // Only the first answer counts.
  void answer(step_reply given) {
    if (const auto then = std::exchange(then_, nullptr)) then(given);
  }

  step_request request;

private:
  std::function<void(step_reply)> then_;
};

}  // namespace posthorn::kafka
