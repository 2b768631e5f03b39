#include "durable/workers/node_side/task_channel.hpp"

#include "base/readable_text.hpp"
#include "durable/actor_registry.hpp"
#include "durable/workers/dispatcher/worker_hub.hpp"
#include "durable/workers/protocol/binary_text.hpp"

#include <mutex>

namespace posthorn::workers {

class task_channel::inbox final : public task_owner {
public:
  explicit inbox(queue_port& port) : port_{port.weak_from_this()} {}

  bool push(task_event event) override {
    const std::lock_guard guard{mutex_};
    // A result and the end of its task mostly come together.
    if (events_.empty()) events_.reserve(2);
    events_.push_back(std::move(event));
    return events_.size() == 1;
  }
  void wake() override {
    if (const auto port = port_.lock(); port && !port->origin->node.stopping && !port->is_closed())
      port->post(arrived{});
  }
  std::vector<task_event> take() {
    const std::lock_guard guard{mutex_};
    return std::exchange(events_, {});
  }

private:
  const std::weak_ptr<queue_port> port_;
  std::mutex mutex_;
  std::vector<task_event> events_;
};

bool is_item(const task_event& event, std::string_view name) {
  return event.what == task_event::type::item && fields{event.content}.text_or("t") == name;
}

std::string invalid_result(const invalid_item& why) {
  return std::string{"the worker's result is invalid: "} + why.what();
}

task_channel::task_channel(remote_context context)
    : actor{std::move(context)},
      router{actor.node.actors->workers()},
      inbox_{std::make_shared<inbox>(actor.port)} {}

item task_channel::new_task(std::string_view what) const {
  item out;
  out.head.reserve(12);
  out.head["t"] = "task";
  out.head["do"] = what;
  out.head["actor"] = kind().manifest.is_capnp ? text_value(out, actor.name) : boost::json::value(actor.name);
  return out;
}

task_spec task_channel::new_spec(lane in) const {
  return {.service = kind().service,
          .kind = actor.kind->name,
          .in = in,
          .timeout = std::chrono::milliseconds{kind().manifest.timeout}};
}

grant_id task_channel::submit(task_spec spec, item task) {
  for (const auto& body : task.bodies) spec.cost += body.size();
  return *grants_.insert(router->submit(std::move(spec), std::move(task), inbox_)).first;
}

grant_id task_channel::watch(std::uint64_t generation) {
  return *grants_.insert(router->watch(kind().service, generation, inbox_)).first;
}

void task_channel::answer(const task_event& read, const std::function<void(item&)>& fill) {
  item value;
  try {
    fill(value);
  } catch (const invalid_item& invalid) {
    value = {};
    value.head["error"] = invalid.what();
  }
  value.head["t"] = "value";
  if (const auto* const id = read.content.head.if_contains("id")) value.head["id"] = *id;
  router->answer(read.grant, std::move(value));
}

void task_channel::finish(grant_id& grant) {
  if (grants_.erase(grant) != 0) router->finish(grant);
  grant = 0;
}

void task_channel::close() {
  for (const auto grant : std::exchange(grants_, {})) router->finish(grant);
}

std::vector<task_event> task_channel::take_events() { return inbox_->take(); }

std::string task_channel::report_poison() {
  router->count_poison(kind().service);
  return calls::poison_reason();
}

}  // namespace posthorn::workers
