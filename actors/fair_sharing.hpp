// Which actor runs next, and on which threads. Half of the threads are the node's own, the others run the program's code: durable
// actors, and plain ones. So handlers that wait can stop each other, but neither the broker nor the supervisors that watch them.
//
// Each side has lines, which take turns: one for queues, one for each kind of durable actor, and one for all others (virtual hosts,
// supervisors, users). A declaration needs its virtual host's actor twice. In one line with 1,500 busy queues it waited for each of
// them each time: 25 s were seen.
//
// Owns      the lines. It lives in CAF's scheduler, one for each node.
// Threads   any; each side has a lock of its own.
#pragma once

#include "actors/own_actors.hpp"
#include "actors/run_here.hpp"
#include "actors/woken_together.hpp"
#include "base/ring.hpp"

#include <caf/policy/unprofiled.hpp>
#include <caf/resumable.hpp>
#include <caf/scheduler/abstract_coordinator.hpp>

#include <algorithm>
#include <cstddef>
#include <list>
#include <mutex>
#include <span>
#include <typeinfo>
#include <utility>

namespace posthorn {

// Lines of jobs that are served in turn.
template <class Job>
class fair_lines {
public:
  void push(Job job, std::size_t key) {
    auto own = std::find_if(busy_.begin(), busy_.end(), [key](const line& one) { return one.key == key; });
    if (own == busy_.end()) {
      if (spare_.empty()) spare_.emplace_back();
      own = spare_.begin();
      own->key = key;
      busy_.splice(busy_.end(), spare_, own);
    }
    own->jobs.push_back(std::move(job));
    ++size_;
  }
  [[nodiscard]] bool empty() const noexcept { return size_ == 0; }
  [[nodiscard]] std::size_t size() const noexcept { return size_; }
  Job pop() {
    auto& jobs = busy_.front().jobs;
    Job out = std::move(jobs.front());
    jobs.pop_front();
    --size_;
    if (jobs.empty()) {
      spare_.splice(spare_.begin(), busy_, busy_.begin());
    } else {
      busy_.splice(busy_.end(), busy_, busy_.begin());
    }
    return out;
  }

private:
  struct line {
    std::size_t key = 0;
    ring<Job> jobs;
  };

  std::list<line> busy_;   // The first is served next.
  std::list<line> spare_;  // Empty lines keep their memory.
  std::size_t size_ = 0;
};

// Names the two classes of actor of which a node may have very many: mailboxes that run none of the program's code, and mailboxes
// that do, which are `lined_actor`s. Call it once, before the first actor system is made.
void set_mailbox_actor_classes(const std::type_info& built_in, const std::type_info& of_program) noexcept;
[[nodiscard]] bool is_built_in_mailbox_actor(const caf::resumable& actor) noexcept;
[[nodiscard]] bool is_program_mailbox_actor(const caf::resumable& actor) noexcept;

class fair_sharing : public caf::policy::unprofiled {
public:
  // The jobs and the sleeping threads of one side. No job waits while a thread sleeps.
  class side {
  public:
    void add(caf::resumable* job);
    void add_all(std::span<caf::resumable* const> jobs);
    // Blocks until there is a job.
    [[nodiscard]] caf::resumable* take();
    // Returns null if there is no job.
    [[nodiscard]] caf::resumable* try_take();

  private:
    struct sleeper;
    void wake_and_unlock(std::unique_lock<std::mutex>& held);

    std::mutex mutex_;
    fair_lines<caf::resumable*> waiting_;
    sleeper* last_asleep_ = nullptr;  // the top of a stack, since this thread has the warmest caches
    std::size_t waking_count_ = 0;    // threads that were woken, and have not looked for a job yet
  };
  struct coordinator_data final : job_line {
    explicit coordinator_data(caf::scheduler::abstract_coordinator*) {}
    void add_all(std::span<caf::resumable* const> jobs) override;

    side of_node, of_program;
  };
  struct worker_data {
    explicit worker_data(caf::scheduler::abstract_coordinator*) {}
  };

  template <class Coordinator>
  void central_enqueue(Coordinator* self, caf::resumable* job) {
    auto& shared = d(self);
    // A single thread serves all.
    auto& of_program = self->num_workers() > 1 ? shared.of_program : shared.of_node;
    if (is_built_in_mailbox_actor(*job)) {
      if (!run_here::take(job) && !woken_together::take(shared, job)) shared.of_node.add(job);
    } else if (is_program_mailbox_actor(*job)) {
      if (&of_program == &shared.of_node || !woken_together::take(shared, job)) of_program.add(job);
    } else if (!is_own(typeid(*job))) {
      of_program.add(job);
    } else if (!woken_together::take(shared, job)) {
      shared.of_node.add(job);
    }
  }
  // For this very worker: it is to end.
  template <class Worker>
  void external_enqueue(Worker* self, caf::resumable* job) {
    auto& shared = d(self->parent());
    side_of(shared, self).add(job);
  }
  template <class Worker>
  void internal_enqueue(Worker* self, caf::resumable* job) {
    central_enqueue(self->parent(), job);
  }
  template <class Worker>
  void resume_job_later(Worker* self, caf::resumable* job) {
    central_enqueue(self->parent(), job);
  }
  template <class Worker>
  caf::resumable* dequeue(Worker* self) {
    return side_of(d(self->parent()), self).take();
  }

  template <class Worker, class Visit>
  void foreach_resumable(Worker*, Visit) {}
  template <class Coordinator, class Visit>
  void foreach_central_resumable(Coordinator* self, Visit visit) {
    auto& shared = d(self);
    // Whoever is dropped may wake another.
    for (;;) {
      auto* job = shared.of_node.try_take();
      if (job == nullptr) job = shared.of_program.try_take();
      if (job == nullptr) return;
      visit(job);
    }
  }

private:
  template <class Worker>
  static side& side_of(coordinator_data& shared, const Worker* worker) noexcept {
    return worker->id() % 2 == 0 ? shared.of_node : shared.of_program;
  }
};

}  // namespace posthorn
