#include "actors/run_here.hpp"

#include <caf/actor_system.hpp>
#include <caf/scheduler/abstract_coordinator.hpp>

#include <utility>

namespace posthorn {

namespace {

thread_local run_here* current = nullptr;
thread_local bool are_brief = false;

}  // namespace

run_here::run_here(caf::actor_system& system, bool takes) noexcept
    : unit_{&system}, takes_{takes}, outer_{std::exchange(current, this)} {}

run_here::~run_here() {
  current = outer_;
  for (std::size_t n = 0; n < count_; ++n) run(jobs_[n]);
}

run_here::brief_ones::brief_ones(bool brief) noexcept : before_{std::exchange(are_brief, brief)} {}
run_here::brief_ones::~brief_ones() { are_brief = before_; }

bool run_here::take(caf::resumable* job) noexcept {
  if (!are_brief || current == nullptr || !current->takes_ || current->count_ == jobs_max) return false;
  current->jobs_[current->count_++] = job;
  return true;
}

// As a worker of the scheduler does.
void run_here::run(caf::resumable* job) {
  auto& scheduler = unit_.system().scheduler();
  switch (job->resume(&unit_, scheduler.max_throughput())) {
    case caf::resumable::resume_later: scheduler.enqueue(job); break;
    case caf::resumable::done:
    case caf::resumable::awaiting_message: intrusive_ptr_release(job); break;
    case caf::resumable::shutdown_execution_unit: break;  // a worker's own, which is never brief
  }
}

}  // namespace posthorn
