#include "actors/deferred_wakeups.hpp"

#include <vector>

namespace posthorn {

namespace {

struct wakeup_batch {
  std::vector<std::function<void()>> waiting;
  std::optional<std::size_t> line;  // of the running job
  std::size_t job_count = 0;        // the jobs that have ended since the first of `waiting` was added
  bool is_open = false;
};

thread_local wakeup_batch own_wakeups;

}  // namespace

void deferred_wakeups::add(std::function<void()> wake) {
  if (!own_wakeups.is_open) return wake();
  own_wakeups.waiting.push_back(std::move(wake));
}

void deferred_wakeups::before_job(std::optional<std::size_t> line, bool has_successors) {
  auto& own = own_wakeups;
  if (!own.waiting.empty() && (line != own.line || ++own.job_count == jobs_max)) run_all();
  own.line = line;
  own.is_open = line && has_successors;
}

bool deferred_wakeups::empty() noexcept { return own_wakeups.waiting.empty(); }

void deferred_wakeups::run_all() {
  auto& own = own_wakeups;
  own.is_open = false;
  own.job_count = 0;
  for (const auto& wake : own.waiting) wake();
  own.waiting.clear();
}

}  // namespace posthorn
