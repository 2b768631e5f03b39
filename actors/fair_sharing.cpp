#include "actors/fair_sharing.hpp"

#include "actors/deferred_wakeups.hpp"
#include "actors/program_actor.hpp"

#include <boost/container/small_vector.hpp>

#include <semaphore.h>

namespace posthorn {

namespace {

// Written once, before any scheduler thread exists.
const std::type_info* built_in_mailbox_class = &typeid(void);
const std::type_info* program_mailbox_class = &typeid(void);

std::size_t line_of(const caf::resumable& job) noexcept {
  if (is_program_mailbox_actor(job)) return static_cast<const lined_actor&>(job).line;
  return is_built_in_mailbox_actor(job) ? 1 : 0;
}

}  // namespace

void set_mailbox_actor_classes(const std::type_info& built_in, const std::type_info& of_program) noexcept {
  built_in_mailbox_class = &built_in;
  program_mailbox_class = &of_program;
}

bool is_built_in_mailbox_actor(const caf::resumable& actor) noexcept {
  return typeid(actor) == *built_in_mailbox_class;
}

bool is_program_mailbox_actor(const caf::resumable& actor) noexcept {
  return typeid(actor) == *program_mailbox_class;
}

// A semaphore needs one system call on each side. The further ones of a shared condition variable took a quarter of the
// time in `take`, and `std::binary_semaphore` spins and yields before it sleeps.
struct fair_sharing::side::sleeper {
  explicit sleeper(sleeper* earlier) : next{earlier} { ::sem_init(&woken, 0, 0); }
  ~sleeper() { ::sem_destroy(&woken); }
  sleeper(const sleeper&) = delete;
  sleeper& operator=(const sleeper&) = delete;

  sem_t woken{};
  sleeper* next;
};

void fair_sharing::side::add(caf::resumable* job) {
  const auto line = line_of(*job);
  std::unique_lock held{mutex_};
  waiting_.push(job, line);
  wake_and_unlock(held);
}

void fair_sharing::side::add_all(std::span<caf::resumable* const> jobs) {
  if (jobs.empty()) return;
  std::unique_lock held{mutex_};
  for (auto* job : jobs) waiting_.push(job, line_of(*job));
  wake_and_unlock(held);
}

// A thread that runs does not count, because its handler may block.
void fair_sharing::side::wake_and_unlock(std::unique_lock<std::mutex>& held) {
  auto* one = last_asleep_;
  std::size_t count = 0;
  for (; last_asleep_ != nullptr && waking_count_ + count < waiting_.size(); ++count)
    last_asleep_ = last_asleep_->next;
  waking_count_ += count;
  held.unlock();
  for (; count != 0; --count) ::sem_post(&std::exchange(one, one->next)->woken);
}

caf::resumable* fair_sharing::side::take() {
  std::unique_lock held{mutex_};
  if (waiting_.empty() && !deferred_wakeups::empty()) {
    held.unlock();
    deferred_wakeups::run_all();
    held.lock();
  }
  while (waiting_.empty()) {
    sleeper own{last_asleep_};
    last_asleep_ = &own;
    held.unlock();
    while (::sem_wait(&own.woken) != 0) {
      // A signal has interrupted the wait.
    }
    held.lock();
    --waking_count_;
  }
  auto* const job = waiting_.pop();
  const bool has_successors = !waiting_.empty();
  held.unlock();
  deferred_wakeups::before_job(is_program_mailbox_actor(*job) ? std::optional{line_of(*job)} : std::nullopt,
                               has_successors);
  return job;
}

caf::resumable* fair_sharing::side::try_take() {
  const std::lock_guard guard{mutex_};
  return waiting_.empty() ? nullptr : waiting_.pop();
}

void fair_sharing::coordinator_data::add_all(std::span<caf::resumable* const> jobs) {
  boost::container::small_vector<caf::resumable*, woken_together::jobs_max> own, others;
  for (auto* job : jobs) (is_program_mailbox_actor(*job) ? others : own).push_back(job);
  of_node.add_all({own.data(), own.size()});
  of_program.add_all({others.data(), others.size()});
}

}  // namespace posthorn
