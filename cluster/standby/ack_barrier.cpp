#include "cluster/standby/ack_barrier.hpp"

#include "actors/own_actors.hpp"
#include "broker/broker.hpp"
#include "broker/queues/queue_port.hpp"

#include <caf/logger.hpp>

namespace posthorn::cluster {
namespace {

class barrier_replies {
public:
  using outcome = std::shared_ptr<std::atomic<ack_barrier::state>>;
  static inline const char* name = "posthorn.ack-barrier";

  barrier_replies(connection_actor::pointer self, std::size_t count, outcome result)
      : self_{self}, open_count_{count}, result_{std::move(result)} {}
  // The actor also ends if a queue drops its request.
  ~barrier_replies() {
    *result_ = open_count_ == 0 && !was_refused_ ? ack_barrier::state::passed : ack_barrier::state::failed;
  }
  barrier_replies(const barrier_replies&) = delete;
  barrier_replies& operator=(const barrier_replies&) = delete;

  connection_actor::behavior_type make_behavior() {
    return {
        [](deliver&) {},
        [](const settled&) {},
        [this](reply& one) {
          was_refused_ = was_refused_ || std::holds_alternative<refusal>(one.what);
          if (--open_count_ == 0) self_->quit();
        },
        [](consumer_cancelled&) {},
        [](close_connection&) {},
        [](alarm_changed&) {},
    };
  }

private:
  connection_actor::pointer self_;
  std::size_t open_count_;
  outcome result_;
  bool was_refused_ = false;
};

}  // namespace

bool ack_barrier::poll(broker& node, std::uint64_t id) {
  if (*state_ == state::waiting) return false;
  if (std::exchange(id_, id) != id || *state_ == state::failed) start(node);
  return *state_ == state::passed;
}

// Each request goes through the queue's proxy, so it reaches the leader after this node's acks.
void ack_barrier::start(broker& node) {
  std::vector<queue_ptr> queues;
  for (const auto& vhost : node.vhosts()) {
    vhost->snapshot()->for_each_queue([&queues](const queue_ptr& queue) {
      if (queue->port && queue->group != group_id{} && !queue->of_actor && queue->role == stream_role::plain)
        queues.push_back(queue);
    });
  }
  *state_ = queues.empty() ? state::passed : state::waiting;
  if (queues.empty()) return;
  using counter = connection_actor::stateful_impl<barrier_replies>;
  count_as_own(typeid(counter));
  const connection_actor replies = node.context().system.spawn<counter, caf::hidden>(queues.size(), state_);
  caf::logger::set_current_actor_system(nullptr);  // See durable/requests/request_port.cpp.
  for (const auto& queue : queues) port_of(*queue).post(await_erased{replies});
}

}  // namespace posthorn::cluster
