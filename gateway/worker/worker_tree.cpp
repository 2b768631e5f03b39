#include "gateway/worker/worker_tree.hpp"

#include "actors/placeholder_actor.hpp"
#include "broker/broker.hpp"

#include <utility>

namespace posthorn::worker_gateway {

std::shared_ptr<worker_tree::entry> worker_tree::add(broker& node, const std::string& name,
                                                     std::function<void()> on_exit) {
  const std::lock_guard guard{mutex_};
  if (!supervisor_) join(node);
  auto worker = std::make_shared<entry>();
  worker->name = name;
  for (std::size_t number = 2; !names_.insert(worker->name).second; ++number)
    worker->name = name + '~' + std::to_string(number);

  child_definition child;
  child.kind = "worker";
  child.spec.name = path_part(worker->name);
  child.spec.restart = restart_kind::temporary;
  child.start = [&system = node.system(), worker, notify = std::move(on_exit)]() -> caf::actor {
    const std::lock_guard starting{worker->mutex};
    if (!std::exchange(worker->may_start, false)) return {};
    worker->actor = placeholder_actor::start(system);
    worker->actor->attach_functor([notify](const caf::error&) { notify(); });
    return worker->actor;
  };
  child.figures = [worker] {
    actor_figures out;
    out.handled = worker->task_count.load(std::memory_order_relaxed);
    return out;
  };
  supervisor_->add(std::move(child));
  return worker;
}

void worker_tree::remove(entry& worker, const std::string& failure_reason) {
  caf::actor actor;
  {
    const std::scoped_lock guard{mutex_, worker.mutex};
    names_.erase(worker.name);
    worker.may_start = false;
    actor.swap(worker.actor);
  }
  if (!actor) return;
  if (failure_reason.empty()) return caf::anon_send_exit(actor, caf::exit_reason::user_shutdown);
  placeholder_actor::fail(actor, failure_reason);
}

// The root owns the supervisor, and stops it with the node.
void worker_tree::stop() {
  const std::lock_guard guard{mutex_};
  supervisor_.reset();
}

void worker_tree::join(broker& node) {
  supervisor_ =
      supervisor::make(node.system(), {.how = strategy::dynamic}, {}, node.context().on_supervision_event)
          .value();
  child_definition all;
  all.spec.name = "workers";
  all.spec.restart = restart_kind::transient;
  all.as_supervisor = supervisor_;
  node.tree().add(std::move(all));
}

}  // namespace posthorn::worker_gateway
