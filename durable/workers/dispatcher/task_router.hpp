// How durable actors give tasks to workers. `worker_hub` implements it, and does not look into their items.
//
// Threads   any.
#pragma once

#include <chrono>
#include <functional>
#include <memory>

#include "durable/workers/protocol/item.hpp"

namespace posthorn {
class journal;
}

namespace posthorn::workers {

using worker_id = std::uint64_t;  // unique in the cluster; 0: none

// Each has its own credit. The tasks of runs count as turns, and those of indexes as queries.
enum class lane : std::uint8_t { turns, queries, steps };

// A worker runs one `suspect` task of each lane at a time, beside its other work. While it runs one `alone`, it has no other turns,
// and only queries without isolation.
enum class isolation : std::uint8_t { none, suspect, alone };

struct task_spec {
  std::string service{}, kind{};
  lane in = lane::turns;
  // The task stays with this release while that has a worker, or has lost its last less than a minute ago. Otherwise, and
  // if this is empty, it goes to the current release.
  std::string release{};
  std::uint64_t version_min = 0;  // the worker's schema version of the kind
  isolation isolated = isolation::none;
  worker_id preferred = 0;
  std::size_t cost = 0;                   // bytes of credit
  std::size_t results_max = 1;            // a worker that sends more violates the protocol
  std::chrono::milliseconds timeout{0};   // from its start in a worker, or from its last result; 0: none
  std::chrono::milliseconds patience{0};  // see `task_event::slow`; 0: no such event
  bool needs_worker_now = false;          // `slow` comes at once if no worker could take the task
  std::shared_ptr<journal> lead{};        // if set, the task starts only while this has its lease
  // If it is set, it is asked just before the start, under the router's lock. False makes the task `unstarted`.
  std::function<bool()> may_start{};
};

struct task_event {
  enum class type : std::uint8_t {
    item,       // a result, a read, a miss or a progress
    slow,       // `patience` has passed since `submit`; the task goes on
    timed_out,  // the worker gets `abort`, and the task goes on until it ends; see `hub_verb::timed_out`
    // One of the next four is the last event of a task.
    ended,        // the worker's code has ended
    lost,         // its worker died, fell silent or violated the protocol
    interrupted,  // a link or a node was lost, or a draining worker has gone; the code may still be running
    unstarted,    // it was aborted before a worker got it
    workers_changed,  // see `watch`
  };

  type what = type::item;
  grant_id grant = 0;
  // These three describe an `item`.
  item content{};
  worker_id worker = 0;
  std::string release{};
};

class task_owner {
public:
  virtual ~task_owner() = default;
  // Is called under the router's lock, in order. Returns true if `wake` has to follow.
  [[nodiscard]] virtual bool push(task_event event) = 0;
  // Is called under that lock just before a task starts. False makes the task `unstarted`.
  [[nodiscard]] virtual bool may_start(grant_id, std::int64_t /*now*/) { return true; }
  // Is called within `submit`. Tasks of a kind start in the order of their ranks, and `next` is behind all others.
  [[nodiscard]] virtual std::uint64_t rank_of_task(std::uint64_t next, std::int64_t /*now*/) { return next; }
  // Is called without that lock.
  virtual void wake() = 0;
};

class task_router {
public:
  virtual ~task_router() = default;

  // Adds the field "grant" to the item. The task waits until a worker has credit, and is started at most once.
  [[nodiscard]] virtual grant_id submit(task_spec spec, item task, std::shared_ptr<task_owner> owner) = 0;
  // Adds the field "grant", and passes a `value` to the task's worker.
  virtual void answer(grant_id grant, item value) = 0;
  // Asks the worker to stop. The owner still gets the task's events.
  virtual void abort(grant_id grant) = 0;
  // The owner calls this once for each grant, and gets no further events of it. A task that has neither ended nor sent all
  // results is aborted. Its credit returns when it has both ended and been finished.
  virtual void finish(grant_id grant) = 0;
  // Tells a worker, if it is still there, that no task will continue the execution that it keeps under this grant.
  virtual void drop_execution(worker_id at, grant_id grant, std::string_view run) = 0;

  // Returns a number that grows when a worker of the service connects anywhere, or its current release changes.
  [[nodiscard]] virtual std::uint64_t generation(std::string_view service) const = 0;
  // Sends `workers_changed` once, as soon as the generation is not `seen`. The returned grant needs `finish`, too.
  [[nodiscard]] virtual grant_id watch(const std::string& service, std::uint64_t seen,
                                       std::shared_ptr<task_owner> owner) = 0;
  // Counts a message that has ended too many workers.
  virtual void count_poison(const std::string& service) = 0;
};

}  // namespace posthorn::workers
