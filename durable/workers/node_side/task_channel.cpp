#include "durable/workers/node_side/task_channel.hpp"

#include "base/json_arena.hpp"
#include "base/readable_text.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/scheduler/shared_scheduler.hpp"
#include "durable/workers/dispatcher/worker_hub.hpp"
#include "durable/workers/protocol/binary_text.hpp"

#include <boost/container/flat_set.hpp>

#include <mutex>

namespace posthorn::workers {

class task_channel::inbox final : public task_owner {
public:
  inbox(queue_port& port, bool is_run)
      : port_{port.weak_from_this()}, scheduled_{port.scheduled}, is_run_{is_run} {}

  bool may_start(grant_id grant, std::int64_t now) override {
    if (!scheduled_->begin_task()) return false;
    const std::lock_guard guard{mutex_};
    started_.insert(grant);
    if (ranked_since_ == 0) ranked_since_ = now;
    return true;
  }
  // The router has finished the grant.
  void on_finished(grant_id grant) {
    std::unique_lock held{mutex_};
    if (started_.erase(grant) == 0) return;
    held.unlock();
    scheduled_->end_task();
  }
  // A run keeps its rank for a while, so that it goes on while its worker has it in memory.
  std::uint64_t rank_of_task(std::uint64_t next, std::int64_t now) override {
    constexpr std::int64_t rank_time = 5000;
    constexpr std::uint64_t passed_by_caller = 8 * actor_scheduler::window_max;
    if (!is_run_) return scheduled_->has_caller ? next - passed_by_caller : next;
    const std::lock_guard guard{mutex_};
    if (rank_ == 0 || (ranked_since_ != 0 && now - ranked_since_ >= rank_time)) {
      rank_ = next;
      ranked_since_ = 0;
    }
    return rank_;
  }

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
  bool has_events() {
    const std::lock_guard guard{mutex_};
    return !events_.empty();
  }

private:
  const std::weak_ptr<queue_port> port_;
  const std::shared_ptr<awake_actor> scheduled_;
  const bool is_run_;
  std::mutex mutex_;  // guards what follows
  std::vector<task_event> events_;
  boost::container::flat_set<grant_id> started_;
  std::uint64_t rank_ = 0;
  std::int64_t ranked_since_ = 0;  // The first task with this rank has started then.
};

bool is_item(const task_event& event, std::string_view name) {
  return event.what == task_event::type::item && fields{event.content}.text_or("t") == name;
}

std::string invalid_result(const invalid_item& why) {
  return std::string{"the worker's result is invalid: "} + why.what();
}

task_channel::task_channel(remote_context context)
    : actor{std::move(context)},
      router{worker_hub_of(actor.node)},
      inbox_{std::make_shared<inbox>(actor.port, actor.kind->is_workflow)} {}

item task_channel::new_task(std::string_view what) const {
  constexpr std::size_t usual_size = 1000;
  item out{boost::json::object(12, make_json_arena(usual_size))};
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
  return watches_.emplace_back(*grants_.insert(router->watch(kind().service, generation, inbox_)).first);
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
  if (grants_.erase(grant) != 0) {
    router->finish(grant);
    inbox_->on_finished(grant);
    std::erase(watches_, grant);
  }
  grant = 0;
}

void task_channel::close() {
  while (!grants_.empty()) {
    auto grant = *grants_.begin();
    finish(grant);
  }
}

// The generation is read first. A change before that has left an event, and a later one wakes the sleeper.
remote_turns::wait task_channel::waits(wait_cause with_tasks) const {
  remote_turns::wait out;
  if (grants_.size() > watches_.size()) {
    out.cause = with_tasks;
  } else if (!watches_.empty()) {
    out.cause = wait_cause::stopped;
    out.generation = router->generation(kind().service);
  }
  out.must_stay = inbox_->has_events();
  return out;
}

std::vector<task_event> task_channel::take_events() { return inbox_->take(); }

std::string task_channel::report_poison() {
  router->count_poison(kind().service);
  return calls::poison_reason();
}

}  // namespace posthorn::workers
