#include "actors/woken_together.hpp"

#include <utility>

namespace posthorn {

namespace {

thread_local woken_together* gathering = nullptr;

}  // namespace

woken_together::woken_together() noexcept : outer_{std::exchange(gathering, this)} {}

woken_together::~woken_together() {
  gathering = outer_;
  hand_over();
}

bool woken_together::take(job_line& line, caf::resumable* job) {
  if (gathering == nullptr) return false;
  auto& own = *gathering;
  if (own.count_ == jobs_max || own.line_ != &line) own.hand_over();
  own.line_ = &line;
  own.jobs_[own.count_++] = job;
  return true;
}

bool woken_together::is_active() noexcept { return gathering != nullptr; }

void woken_together::hand_over() {
  if (count_ != 0) line_->add_all({jobs_.data(), std::exchange(count_, 0)});
}

}  // namespace posthorn
