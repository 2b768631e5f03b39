// Which actor runs next, and on which threads. Half of the threads are the node's own, the others run the program's code: durable
// actors, and plain ones. So handlers that wait can stop each other, but neither the broker nor the supervisors that watch them.
//
// On each side, the actors of mailboxes, of which there may be thousands with work at a time, and all others (virtual hosts,
// supervisors, users) take turns. A declaration needs its virtual host's actor twice. In one line with 1,500 busy queues it waited
// for each of them each time: 25 s were seen.
//
// Owns      the line of each kind. It lives in CAF's scheduler, one for each node.
// Threads   any; each side has a lock of its own.
#pragma once

#include "actors/own_actors.hpp"
#include "actors/run_here.hpp"
#include "actors/woken_together.hpp"
#include "base/ring.hpp"

#include <caf/policy/unprofiled.hpp>
#include <caf/resumable.hpp>
#include <caf/scheduler/abstract_coordinator.hpp>

#include <cstddef>
#include <mutex>
#include <span>
#include <typeinfo>
#include <utility>

namespace posthorn {

// Two lines that are served in turn; who stands alone is served at once.
template <class Job>
class two_lines {
public:
  void push(Job job, bool is_of_many) { (is_of_many ? many_ : few_).push_back(std::move(job)); }
  [[nodiscard]] bool empty() const noexcept { return many_.empty() && few_.empty(); }
  [[nodiscard]] std::size_t size() const noexcept { return many_.size() + few_.size(); }
  Job pop() {
    auto& from = many_.empty() || (!few_.empty() && !few_last_) ? few_ : many_;
    few_last_ = &from == &few_;
    Job out = std::move(from.front());
    from.pop_front();
    return out;
  }

private:
  ring<Job> many_, few_;
  bool few_last_ = false;
};

// Names the two classes of actor of which a node may have very many: mailboxes that run none of the program's code, and mailboxes
// that do. Call it once, before the first actor system is made.
void set_mailbox_actor_classes(const std::type_info& built_in, const std::type_info& of_program) noexcept;
[[nodiscard]] bool is_built_in_mailbox_actor(const caf::resumable& actor) noexcept;
[[nodiscard]] bool is_program_mailbox_actor(const caf::resumable& actor) noexcept;

class fair_sharing : public caf::policy::unprofiled {
public:
  // The jobs and the sleeping threads of one side. No job waits while a thread sleeps.
  class side {
  public:
    void add(caf::resumable* job, bool is_of_many);
    void add_all(std::span<caf::resumable* const> jobs);
    // Blocks until there is a job.
    [[nodiscard]] caf::resumable* take();
    // Returns null if there is no job.
    [[nodiscard]] caf::resumable* try_take();

  private:
    struct sleeper;
    void wake_and_unlock(std::unique_lock<std::mutex>& held);

    std::mutex mutex_;
    two_lines<caf::resumable*> waiting_;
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
      if (!run_here::take(job) && !woken_together::take(shared, job)) shared.of_node.add(job, true);
    } else if (is_program_mailbox_actor(*job)) {
      if (&of_program == &shared.of_node || !woken_together::take(shared, job)) of_program.add(job, true);
    } else if (!is_own(typeid(*job))) {
      of_program.add(job, false);
    } else if (!woken_together::take(shared, job)) {
      shared.of_node.add(job, false);
    }
  }
  // For this very worker: it is to end.
  template <class Worker>
  void external_enqueue(Worker* self, caf::resumable* job) {
    auto& shared = d(self->parent());
    side_of(shared, self).add(job, false);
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
