#include "actors/fair_sharing.hpp"

#include "broker/queues/queue.hpp"

namespace posthorn {

bool is_of_queue(const caf::resumable& actor) noexcept {
  return typeid(actor) == typeid(worker_actor::stateful_impl<worker_shell<queue_port>>);
}

bool is_of_durable_actor(const caf::resumable& actor) noexcept {
  return typeid(actor) == typeid(worker_actor::stateful_impl<program_shell<queue_port>>);
}

}  // namespace posthorn
