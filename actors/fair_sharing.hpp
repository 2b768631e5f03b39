// Which actor runs next, and on which threads. Half of the threads are the node's own, the others run the program's code: durable
// actors, and plain ones. So handlers that wait can stop each other, but neither the broker nor the supervisors that watch them.
//
// On each side, the actors of mailboxes, of which there may be thousands with work at a time, and all others (virtual hosts,
// supervisors, users) take turns. A declaration needs its virtual host's actor twice. In one line with 1,500 busy queues it waited
// for each of them each time: 25 s were seen.
//
// Owns      the line of each kind. It lives in CAF's scheduler, one for each node.
// Threads   any; everything is under one lock, as in CAF's own `work_sharing`, from which it differs only in the two lines.
#pragma once

#include "actors/own_actors.hpp"
#include "actors/run_here.hpp"
#include "actors/woken_together.hpp"
#include "base/ring.hpp"

#include <caf/policy/unprofiled.hpp>
#include <caf/resumable.hpp>
#include <caf/scheduler/abstract_coordinator.hpp>

#include <condition_variable>
#include <cstddef>
#include <mutex>
#include <typeinfo>
#include <utility>

namespace posthorn {

// Two lines that are served in turn; who stands alone is served at once.
template <class Job>
class two_lines {
public:
  void push(Job job, bool is_of_many) { (is_of_many ? many_ : few_).push_back(std::move(job)); }
  [[nodiscard]] bool empty() const noexcept { return many_.empty() && few_.empty(); }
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
  struct side {
    two_lines<caf::resumable*> waiting;
    std::condition_variable changed;

    void wake_for(std::size_t job_count) {
      if (job_count == 1) changed.notify_one();
      if (job_count > 1) changed.notify_all();
    }
  };
  struct coordinator_data final : job_line {
    explicit coordinator_data(caf::scheduler::abstract_coordinator*) {}
    void add_all(std::span<caf::resumable* const> jobs) override {
      std::size_t program_count = 0;
      {
        const std::lock_guard guard{lock};
        for (auto* job : jobs) {
          const bool is_of_program = is_program_mailbox_actor(*job);
          (is_of_program ? of_program : of_node)
              .waiting.push(job, is_of_program || is_built_in_mailbox_actor(*job));
          program_count += is_of_program ? 1 : 0;
        }
      }
      of_node.wake_for(jobs.size() - program_count);
      of_program.wake_for(program_count);
    }

    side of_node, of_program;
    std::mutex lock;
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
      if (!run_here::take(job) && !woken_together::take(shared, job)) add(shared, shared.of_node, job, true);
    } else if (is_program_mailbox_actor(*job)) {
      if (&of_program == &shared.of_node || !woken_together::take(shared, job))
        add(shared, of_program, job, true);
    } else if (!is_own(typeid(*job))) {
      add(shared, of_program, job, false);
    } else if (!woken_together::take(shared, job)) {
      add(shared, shared.of_node, job, false);
    }
  }
  // For this very worker: it is to end.
  template <class Worker>
  void external_enqueue(Worker* self, caf::resumable* job) {
    auto& shared = d(self->parent());
    add(shared, side_of(shared, self), job, false);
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
    auto& shared = d(self->parent());
    auto& mine = side_of(shared, self);
    std::unique_lock guard{shared.lock};
    mine.changed.wait(guard, [&] { return !mine.waiting.empty(); });
    return mine.waiting.pop();
  }

  template <class Worker, class Visit>
  void foreach_resumable(Worker*, Visit) {}
  template <class Coordinator, class Visit>
  void foreach_central_resumable(Coordinator* self, Visit visit) {
    auto& shared = d(self);
    // Whoever is dropped may wake another.
    for (;;) {
      caf::resumable* job = nullptr;
      {
        const std::lock_guard guard{shared.lock};
        auto& from = shared.of_node.waiting.empty() ? shared.of_program : shared.of_node;
        if (from.waiting.empty()) return;
        job = from.waiting.pop();
      }
      visit(job);
    }
  }

private:
  template <class Worker>
  static side& side_of(coordinator_data& shared, const Worker* worker) noexcept {
    return worker->id() % 2 == 0 ? shared.of_node : shared.of_program;
  }
  static void add(coordinator_data& shared, side& to, caf::resumable* job, bool is_of_many) {
    {
      const std::lock_guard guard{shared.lock};
      to.waiting.push(job, is_of_many);
    }
    to.changed.notify_one();
  }
};

}  // namespace posthorn
